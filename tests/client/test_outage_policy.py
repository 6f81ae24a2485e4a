"""Only an outage lets `gate` and `register` continue, and only on request: in the CLI and in both CI templates."""

import json
import os
import ssl
import subprocess
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler

import pytest
import yaml

from rollback_portal.client import api_client, command_line, releases
from rollback_portal.instance.data_dir import ROOT
from tests.adapters.support.relay import write_certificate
from tests.support.servers import LocalHTTPServer, read_body

ACTION = yaml.safe_load((ROOT / "pipelines/github/action.yml").read_text())["runs"]["steps"][0]
JOBS = yaml.safe_load((ROOT / "pipelines/gitlab.yml").read_text())
OUTAGES = ["refused", 502, 503, 504]
OTHER_FAILURES = ["certificate", 401, 403, 429, 500]


class FailingHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        read_body(self)
        self.send_response(self.server.failure)
        self.end_headers()
        self.wfile.write(b"Bad gateway" if self.server.failure == 502 else b'{"detail": "No."}')

    def do_POST(self):
        self.do_GET()


@contextmanager
def serve_failure(failure, directory):
    """Yield the URL of a loopback server that fails in this manner."""
    with LocalHTTPServer(("127.0.0.1", 0), FailingHandler, bind_and_activate=False) as server:
        server.failure = failure
        server.server_bind()
        url = f"http://127.0.0.1:{server.server_port}"
        if failure != "refused":
            server.server_activate()
        if failure in ("refused", "timeout"):
            yield url
            return
        if failure == "certificate":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(write_certificate(directory, "127.0.0.1"))
            server.socket = context.wrap_socket(server.socket, server_side=True)
            url = url.replace("http:", "https:")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield url
        finally:
            server.shutdown()


@pytest.mark.parametrize("command", ["gate", "register"])
@pytest.mark.parametrize("failure", [*OUTAGES, "timeout", *OTHER_FAILURES])
def test_cli_continues_only_during_an_outage(command, failure, tmp_path, monkeypatch, capsys):
    for module in (api_client, releases):
        monkeypatch.setattr(module, "RETRY_DELAYS_SECONDS", (0,))
    if failure == "timeout":
        monkeypatch.setattr(api_client, "REQUEST_TIMEOUT_SECONDS", 0.02)
    arguments = [command, "v1", "--service=shop", "--environment=production", "--json"]
    with serve_failure(failure, tmp_path) as url:
        monkeypatch.setenv("PORTAL_URL", url)
        monkeypatch.setenv("PORTAL_TOKEN", "token")
        default_exit_code = command_line.main(arguments)
        exit_code = command_line.main([*arguments, "--if-unreachable=continue"])
    if failure in OTHER_FAILURES:
        assert exit_code == default_exit_code != 0
    else:
        assert (default_exit_code, exit_code) == (4, 0)
        assert json.loads(capsys.readouterr().out).keys() == {"unreachable", "version", "warnings"}


@pytest.mark.parametrize("platform", ["github", "gitlab"])
@pytest.mark.parametrize(
    ("command", "policy", "failure", "exit_code"),
    [
        *(("gate", "continue", failure, 0) for failure in OUTAGES),
        *(("gate", "continue", failure, 7) for failure in OTHER_FAILURES),
        ("register", "continue", 503, 0),
        ("smoke-test", "continue", 503, 42),
        ("verify", "continue", 503, 7),
        ("gate", "", 503, 7),
        ("gate", "yes", 503, 2),
    ],
)
def test_template_applies_the_policy_when_the_download_fails(platform, command, policy, failure, exit_code, tmp_path):
    for name, status in {"curl": 7, "sleep": 0}.items():  # skips the delays between retries
        (tmp_path / name).write_text(f"#!/bin/sh\nexit {status}\n")
        (tmp_path / name).chmod(0o755)
    for name in ("python", "python3"):
        (tmp_path / name).symlink_to(sys.executable)
    if platform == "github":
        argv = ["bash", "-ec", ACTION["run"]]
        variables = {"DO": command, "IF_UNREACHABLE": policy, "RUNNER_TEMP": str(tmp_path)}
    else:
        job = JOBS[f".portal-{command}"]
        argv = ["sh", "-ec", "\n".join([*JOBS[".portal"]["before_script"], *job["script"]])]
        variables = {"PORTAL_IF_UNREACHABLE": policy, **job.get("variables", {})}
        if exit_code == 7:  # curl's, which this template does not use
            exit_code = 4 if failure in OUTAGES else 1
    with serve_failure(failure, tmp_path) as url:
        variables |= {"PORTAL_TOKEN": "token", "PORTAL_SMOKE_TEST": '[ -n "$PORTAL_TOKEN" ] || exit 42'}
        variables |= {"PORTAL_URL": url, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
        result = subprocess.run(argv, env=variables, capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (exit_code, "")
