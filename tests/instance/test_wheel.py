"""What `pip`, `pipx` and `uv tool` install: one name, with everything that a checkout has for running the product."""

import re
import subprocess
import sys
import zipfile
from email.parser import Parser
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder

from rollback_portal.distribution import VERSION
from rollback_portal.instance.data_dir import ROOT

BESIDE = ("apps", "templates", "static", "playbooks")
ASK = """
import sys
from rollback_portal import command, distribution
from rollback_portal.instance import programs
print(distribution.called("portal audit verify"), *distribution.usual_data(), programs.RUNTIME.exists(), sep="|")
sys.argv = ["rollback-portal", "--version"]
command.main()
"""
IMPORT_SDK = """
import importlib, pkgutil
from rollback_portal import sdk
for module in pkgutil.walk_packages(sdk.__path__, "rollback_portal.sdk."):
    importlib.import_module(module.name)
print(*sdk.__path__)
"""


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder like site-packages, with what the wheel puts there."""
    folder = tmp_path_factory.mktemp("site-packages")
    (wheel,) = WheelBuilder(str(ROOT)).build(directory=str(folder.with_name("dist")), versions=["standard"])
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(folder)
    return folder


def test_it_brings_one_name_and_every_file(installed: Path) -> None:
    assert {path.name for path in installed.iterdir()} == {"rollback_portal", f"rollback_portal-{VERSION}.dist-info"}
    home = installed / "rollback_portal" / "home"
    for folder in BESIDE:
        here = {path.relative_to(ROOT) for path in (ROOT / folder).rglob("*") if path.is_file()}
        there = {path.relative_to(home) for path in (home / folder).rglob("*") if path.is_file()}
        assert {path for path in here if "__pycache__" not in path.parts} == there


def test_sdk_is_typed_and_importable_without_django_settings(installed: Path, tmp_path: Path) -> None:
    env = {"PYTHONPATH": str(installed), "PYTHONDONTWRITEBYTECODE": "1"}
    result = subprocess.run([sys.executable, "-c", IMPORT_SDK], env=env, cwd=tmp_path, capture_output=True, text=True)
    assert result.stdout.strip() == str(installed / "rollback_portal" / "sdk"), result.stderr
    assert (installed / "rollback_portal" / "py.typed").is_file()


def test_it_asks_for_the_locked_versions(installed: Path) -> None:
    told = (installed / f"rollback_portal-{VERSION}.dist-info" / "METADATA").read_text()
    asked = {entry.partition(";")[0] for entry in Parser().parsestr(told).get_all("Requires-Dist", [])}
    assert asked == set(re.findall(r"^[\w.-]+==[^\s;]+", (ROOT / "requirements.lock").read_text(), re.MULTILINE))


def test_it_knows_its_version_and_keeps_data_in_the_users_folder(installed: Path, tmp_path: Path) -> None:
    env = {"PYTHONPATH": str(installed), "HOME": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}
    done = subprocess.run([sys.executable, "-c", ASK], env=env, cwd=tmp_path, capture_output=True, text=True)
    data = tmp_path / ".local" / "share" / "rollback-portal"
    assert done.stdout.splitlines() == [
        f"rollback-portal audit verify|{data}/data|{data}/demo|True",
        f"Rollback Portal {VERSION}",
    ], done.stderr
