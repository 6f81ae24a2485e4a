"""The installer's suggestion works with the installed service's user, capabilities and read-only file system."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from rollback_portal.runner.installer import after_switch
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.planning import InstallRequest
from tests.runners.docker.host import HEALTH_CHECK
from tests.runners.docker.nginx import ENTRYPOINT, nginx_image
from tests.runners.processes import REPOSITORY
from tests.support.waiting import wait_until

__all__ = ["nginx_image"]

# As ProtectSystem=strict and NoNewPrivileges do, in a mount namespace of its own.
SANDBOX = 'mount --rbind "$0" "$0" && mount -o remount,bind,ro / && exec setpriv --no-new-privs "$@"'
AS_SERVICE_USER = """
import sys
from rollback_portal.runner.command_line import main
from rollback_portal.runner.system.service_user import switch_user
switch_user(54322, 54322, keep_file_access=True)
sys.exit(main(sys.argv[1:]))
"""
REFILL = "/busybox cp -a /www/. /static/"


@pytest.fixture
def run_runner(tmp_path):
    state_directory = tempfile.mkdtemp()  # only root can enter pytest's directories
    os.chown(state_directory, 54322, 54322)

    def run(config, *arguments):
        path = tmp_path / "runner.toml"
        path.write_text(config.text)
        path.chmod(0o644)
        command = [
            "unshare",
            "--mount",
            "sh",
            "-c",
            SANDBOX,
            tempfile.gettempdir(),
            sys.executable,
            "-Bc",
            AS_SERVICE_USER,
        ]
        options = [f"--config={path}", f"--state-dir={state_directory}"]
        result = subprocess.run([*command, *arguments, *options], cwd=REPOSITORY, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.strip()

    yield run
    shutil.rmtree(state_directory)


def test_suggestion_refills_the_volume_without_migrating(project, run_runner, monkeypatch, capsys):
    job = {"entrypoint": ["/busybox"], "command": ["sh", "-c", f"/busybox cp /www/index.html /migrated/ && {REFILL}"]}
    shared = {"image": "shop:${TAG}", "volumes": ["./static:/static", "./migrated:/migrated"]}
    project.write_services(
        web={
            "image": "shop:${TAG}",
            "environment": {"PORT": "8000"},
            "restart": "always",
            "healthcheck": HEALTH_CHECK,
            "volumes": ["./static:/static:ro"],
            "depends_on": {"setup": {"condition": "service_completed_successfully"}},
        },
        setup={**shared, **job},
        proxy={"image": "edge:1", "entrypoint": ENTRYPOINT, "restart": "always", "depends_on": ["web"]},
    )
    config = ConfigFile(Path("runner.toml"))
    table = {"directory": str(project.directory), "set": project.variables}
    config.add_project("shop", {**table, "services": ["web"], "roles": {"setup": "job"}})
    for version in ("1.0", "2.0"):
        project.import_image(f"shop:{version}", version)
        (project.directory / ".env").write_text(f"TAG={version}\n")
        (project.directory / ".env").chmod(0o600)
        project.docker("compose", "up", "--detach")
        wait_until(lambda: not project.docker("ps", "--quiet", "--filter=health=starting"))
        run_runner(config, "releases")
    monkeypatch.setattr(after_switch, "open_terminal", lambda: io.StringIO("\ny\n"))

    after_switch.configure_after_switch(
        config, InstallRequest(b""), lambda label: run_runner(config, "check", "--suggest-after-switch", label)
    )
    output = run_runner(config, "rollback", "1.0", "--yes")

    assert config.parse_tables()["compose.shop"]["after_switch"][-1] == (
        f"docker compose run --rm --no-deps setup sh -c '{REFILL}' && docker compose restart --no-deps web"
        " && docker compose exec -T proxy /nginx -s reload"
    )
    assert "leaves out the migration" in capsys.readouterr().out
    assert "The after_switch command exited with code 0" in output
    assert [(project.directory / name / "index.html").read_text() for name in ("static", "migrated")] == ["1.0", "2.0"]
    fetch = ["compose", "exec", "-T", "proxy", "/busybox", "sh", "-c", "/busybox wget -qO- http://127.0.0.1/ || true"]
    wait_until(lambda: project.docker(*fetch) == "1.0", description="the page through the proxy")
