"""The wheel, the CLI and the runner work on the oldest Python that each supports."""

import re
import subprocess
import sys
from urllib.parse import urljoin

import httpx
import pytest

from apps.portal.views.client_zipapp import build_archive
from rollback_portal.instance.binaries import ensure_installed
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError
from tests.acceptance.instance import START_TIMEOUT_SECONDS
from tests.free_ports import find_free_port
from tests.instance.support.wheel import build_wheel, install_wheel, running_launcher

IMPORT_ALL_SCRIPT = """
import importlib, pkgutil, sys
sys.path.insert(0, sys.argv[1])
package = importlib.import_module(f"rollback_portal.{sys.argv[2]}")
for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
"""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return build_wheel(tmp_path_factory.mktemp("dist"))


@pytest.fixture
def python(request, tmp_path, monkeypatch):
    """An interpreter from conda-forge. Each version has its own lock file."""
    lock = ROOT / f"locks/programs-python{request.param.replace('.', '')}.lock"
    with monkeypatch.context() as patch:
        patch.setattr(sys, "prefix", str(tmp_path))  # so that it is not kept in .venv
        try:
            prefix = ensure_installed(lock, f"Python {request.param}", DatabaseUser(), tmp_path)
        except LauncherError as error:
            pytest.skip(str(error))
    return prefix / "bin" / f"python{request.param}"


@pytest.mark.slow
@pytest.mark.parametrize("python", ["3.11"], indirect=True)
def test_cli_and_runner_import_every_module(python, tmp_path):
    for subpackage in ("client", "runner"):
        archive = tmp_path / f"{subpackage}.pyz"
        archive.write_bytes(build_archive(subpackage))
        subprocess.run([python, "-I", "-c", IMPORT_ALL_SCRIPT, archive, subpackage], check=True)
        result = subprocess.run([python, "-I", archive, "--help"], check=True, capture_output=True, text=True)
        assert "usage:" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize("python", ["3.14"], indirect=True)
def test_installed_wheel_starts_and_serves_the_setup_page(python, wheel, tmp_path, data_dir, clean_env):
    venv = tmp_path / "venv"
    subprocess.run([python, "-m", "venv", "--without-pip", venv], check=True)
    install_wheel(wheel, "--python", venv)
    env = {name: value for name, value in clean_env.items() if name != "PYTHONPATH"}
    command = [venv / "bin/rollback-portal", "up", "--port", str(find_free_port()), "--data-dir", data_dir]

    with (
        running_launcher(command, env, timeout=START_TIMEOUT_SECONDS) as output,
        httpx.Client(follow_redirects=True, timeout=60, trust_env=False) as client,
    ):
        setup_url = re.search(r"http://\S+/set-up/\S+", output)[0]
        page = client.get(setup_url).raise_for_status()
        assert 'type="password"' in page.text
        stylesheet_path = re.search(r'href="(/static/[^"]+\.css[^"]*)"', page.text)[1]
        assert client.get(urljoin(setup_url, stylesheet_path)).status_code == 200
        assert client.get(urljoin(setup_url, "/readyz")).json()["blockers"] == []
