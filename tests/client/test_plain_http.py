"""The CLI and the CI templates use plain HTTP only on loopback, unless PORTAL_ALLOW_HTTP is set."""

import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
import yaml

from rollback_portal.client.api_client import UsageError, from_environment
from rollback_portal.instance.data_dir import ROOT
from tests.support.servers import LocalHTTPServer

DOWNLOAD_EXIT_CODE = 77
TEMPLATES = ["github/action.yml", "github/playbooks/action.yml", "gitlab.yml", "gitlab-playbooks.yml"]
CASES = [
    ("https://portal.example", "", True),
    ("HTTPS://portal.example/portal/", "", True),
    ("http://localhost:8000", "", True),
    ("http://127.0.0.2/portal", "", True),
    ("http://[::1]:8000/", "", True),
    ("http://portal.example", "true", True),
    ("http://portal.example", "", False),
    ("http://portal.example", "false", False),
    ("HTTP://192.0.2.1:8000", "", False),
    ("http://localhost.example", "", False),
    ("http://127.0.0.1.example", "", False),
    ("http://localhost:80@portal.example", "", False),
    ("portal.example", "", False),
]


@pytest.mark.parametrize(("url", "allow_http", "is_accepted"), CASES)
def test_cli_checks_the_url(url: str, allow_http: str, is_accepted: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"PORTAL_URL": url, "PORTAL_TOKEN": "rb_x", "PORTAL_ALLOW_HTTP": allow_http}.items():
        monkeypatch.setenv(name, value)
    if is_accepted:
        assert from_environment().url == url.rstrip("/")
    else:
        with pytest.raises(UsageError):
            from_environment()


def read_template(name: str) -> tuple[str, str]:
    """Return the shell and the script that downloads the CLI."""
    template = yaml.safe_load((ROOT / "pipelines" / name).read_text())
    if name.startswith("github"):
        return "bash", template["runs"]["steps"][0]["run"]
    return "sh", "\n".join(next(iter(template.values()))["before_script"])


@pytest.mark.parametrize("name", TEMPLATES)
def test_template_checks_the_url_before_the_download(name: str, tmp_path: Path) -> None:
    shell, script = read_template(name)
    stubs = "".join(f"{program}() {{ exit {DOWNLOAD_EXIT_CODE}; }}\n" for program in ("curl", "python3"))
    env = {"PATH": os.environ["PATH"], "DO": "check", "STRICT": "false", "PUBLISH": "false"}
    for url, allow_http, is_accepted in CASES:
        env |= {"PORTAL_URL": url, "PORTAL_ALLOW_HTTP": allow_http}
        process = subprocess.run([shell, "-e", "-c", stubs + script], env=env, cwd=tmp_path, capture_output=True)
        assert process.returncode == (DOWNLOAD_EXIT_CODE if is_accepted else 2), url


class RedirectingHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if self.path == "/moved" else 302)
        self.send_header("Location", "/moved")
        self.end_headers()


@pytest.mark.parametrize("name", TEMPLATES)
def test_template_fails_on_a_redirect(name: str, tmp_path: Path) -> None:
    shell, script = read_template(name)
    (tmp_path / "python3").symlink_to(sys.executable)
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    env |= {"PORTAL_IF_UNREACHABLE": "continue", "PORTAL_SKIPPABLE_COMMAND": "gate"}
    env |= {"IF_UNREACHABLE": "continue", "DO": "check" if "playbooks" in name else "gate"}
    env |= {"RUNNER_TEMP": str(tmp_path), "STRICT": "false", "PUBLISH": "false"}
    with LocalHTTPServer(("127.0.0.1", 0), RedirectingHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        env["PORTAL_URL"] = f"http://127.0.0.1:{server.server_port}"
        command = [shell, "-e", "-c", "sleep() { :; }\n" + script.replace("/tmp/", f"{tmp_path}/")]
        process = subprocess.run(command, env=env, capture_output=True, text=True)
        server.shutdown()
    assert process.returncode == 1
    assert "final address" in process.stderr
    assert not (tmp_path / "rollback-portal.pyz").exists()
