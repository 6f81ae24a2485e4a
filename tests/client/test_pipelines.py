"""The jobs in pipelines/ download the CLI from the portal and call it with valid arguments.

Both files were validated against the SchemaStore and GitLab schemas when they were written.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
import yaml
from django.test import Client

from rollback_portal.instance.data_dir import ROOT
from tests.support.servers import LocalHTTPServer

ACTION = yaml.safe_load((ROOT / "pipelines" / "github" / "action.yml").read_text())["runs"]["steps"][0]
JOBS = yaml.safe_load((ROOT / "pipelines" / "gitlab.yml").read_text())
GATE, REGISTER, SMOKE_TEST, VERIFY = (
    "\n".join([*JOBS[".portal"]["before_script"], *JOBS[name]["script"]]) for name in JOBS if "-" in name
)
COMMANDS = ("gate", "register", "smoke-test", "verify")


class DownloadHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if self.path == "/rollback-portal.pyz" else 404)
        self.end_headers()
        self.wfile.write(self.server.download)


@pytest.fixture
def portal_url() -> Iterator[str]:
    """A loopback server that has only the portal's CLI."""
    with LocalHTTPServer(("127.0.0.1", 0), DownloadHandler) as server:
        server.download = Client().get("/rollback-portal.pyz").content
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.mark.parametrize(
    ("shell", "script", "action"),
    [
        *(("bash", ACTION["run"], action) for action in COMMANDS),
        *(("sh", script, "") for script in (GATE, REGISTER, SMOKE_TEST, VERIFY)),
    ],
    ids=[f"{platform}-{command}" for platform in ("github", "gitlab") for command in COMMANDS],
)
def test_job_runs_downloaded_cli(tmp_path: Path, portal_url: str, shell: str, script: str, action: str) -> None:
    for name in ("python", "python3"):
        (tmp_path / name).symlink_to(sys.executable)
    # Values with spaces and a version that starts with a dash check the script's quoting.
    names = dict.fromkeys(("SERVICE", "ENVIRONMENT", "REFERENCE", "COMMIT", "AUTHOR", "IMAGE_DIGEST"), "two words")
    env = {**names, **{f"PORTAL_{name}": value for name, value in names.items()}, "DO": action, "VERSION": "-1"}
    env |= {"PORTAL_VERSION": "-1", "PORTAL_URL": portal_url, "RUNNER_TEMP": str(tmp_path)}
    env |= {"IF_UNREACHABLE": "continue", "PORTAL_IF_UNREACHABLE": "continue", "PORTAL_SMOKE_TEST": "npm test -- smoke"}
    env["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
    script = script.replace("/tmp/", f"{tmp_path}/")
    process = subprocess.run([shell, "-e", "-c", script], env=env, cwd=tmp_path, capture_output=True, text=True)
    assert "Set PORTAL_TOKEN. PORTAL_URL is" in process.stderr, (
        "all arguments must parse, leaving only the missing token"
    )
