"""The wheel installs one top-level package containing everything needed to run the product."""

import re
import shutil
import subprocess
import sys
import zipfile
from email.parser import Parser
from importlib.util import cache_from_source
from pathlib import Path

import pytest

from rollback_portal.distribution import VERSION
from rollback_portal.instance.data_dir import ROOT
from tests.adapters.support.example_plugin import EXAMPLE, installed_example
from tests.instance.support.wheel import build_wheel

__all__ = ["installed_example"]

BUNDLED_FOLDERS = ("apps", "templates", "static", "playbooks", "pipelines")
SMOKE_SCRIPT = """
import sys
from rollback_portal import command, distribution
from rollback_portal.instance import binaries
audit_command = distribution.format_command("portal audit verify")
print(audit_command, *distribution.get_default_data_dirs(), binaries.RUNTIME_LOCK.exists(), sep="|")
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
def site_packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the built wheel extracted into it."""
    folder = tmp_path_factory.mktemp("site-packages")
    with zipfile.ZipFile(build_wheel(folder.with_name("dist"))) as archive:
        archive.extractall(folder)
    return folder


def test_wheel_has_one_top_level_package_and_every_file(site_packages: Path) -> None:
    assert {path.name for path in site_packages.iterdir()} == {
        "rollback_portal",
        f"rollback_portal-{VERSION}.dist-info",
    }
    home = site_packages / "rollback_portal" / "home"
    for folder in BUNDLED_FOLDERS:
        source_files = {path.relative_to(ROOT) for path in (ROOT / folder).rglob("*") if path.is_file()}
        wheel_files = {path.relative_to(home) for path in (home / folder).rglob("*") if path.is_file()}
        assert {path for path in source_files if "__pycache__" not in path.parts} == wheel_files


def test_sdk_is_typed_and_importable_without_django_settings(site_packages: Path, tmp_path: Path) -> None:
    env = {"PYTHONPATH": str(site_packages), "PYTHONDONTWRITEBYTECODE": "1"}
    result = subprocess.run([sys.executable, "-c", IMPORT_SDK], env=env, cwd=tmp_path, capture_output=True, text=True)
    assert result.stdout.strip() == str(site_packages / "rollback_portal" / "sdk"), result.stderr
    assert (site_packages / "rollback_portal" / "py.typed").is_file()


def test_example_plugin_passes_its_own_tests_against_the_wheel(site_packages: Path, installed_example: Path) -> None:
    env = {
        "PYTHONPATH": f"{site_packages}:{installed_example}",
        "PYTHONSAFEPATH": "1",  # import the installed plugin, not the source in the working directory
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"]
    result = subprocess.run(command, env=env, cwd=EXAMPLE, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_command_needs_no_installation_and_caches_bytecode(site_packages: Path, tmp_path: Path) -> None:
    package = shutil.copytree(site_packages / "rollback_portal", tmp_path / "lib" / "rollback_portal")
    env = {"PYTHONPATH": str(package.parent), "HOME": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}
    command = [sys.executable, "-c", "from rollback_portal.command import main; main()", "examples", "kamal.sh"]
    result = subprocess.run(command, env=env, cwd=tmp_path, capture_output=True)
    assert result.stdout == (ROOT / "pipelines/script-hosting/kamal.sh").read_bytes(), result.stderr
    assert Path(cache_from_source(str(package / "settings.py"))).exists()


def test_wheel_requires_locked_versions(site_packages: Path) -> None:
    metadata = (site_packages / f"rollback_portal-{VERSION}.dist-info" / "METADATA").read_text()
    requirements = {entry.partition(";")[0] for entry in Parser().parsestr(metadata).get_all("Requires-Dist", [])}
    assert requirements == set(
        re.findall(r"^[\w.-]+==[^\s;]+", (ROOT / "locks/requirements.lock").read_text(), re.MULTILINE)
    )


def test_installed_package_reports_version_and_uses_user_data_directory(site_packages: Path, tmp_path: Path) -> None:
    env = {"PYTHONPATH": str(site_packages), "HOME": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}
    result = subprocess.run([sys.executable, "-c", SMOKE_SCRIPT], env=env, cwd=tmp_path, capture_output=True, text=True)
    data_dir = tmp_path / ".local" / "share" / "rollback-portal"
    assert result.stdout.splitlines() == [
        f"rollback-portal audit verify|{data_dir}/data|{data_dir}/demo|True",
        f"Rollback Portal {VERSION}",
    ], result.stderr
