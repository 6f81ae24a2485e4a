"""The shipped script hosting examples, run through their own configuration against stand-ins for each tool."""

import json
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from threading import Thread

import pytest

from rollback_portal.runner.protocol import Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.script import parse_target
from tests.support.servers import LocalHTTPServer, read_body

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The examples are for Linux servers.")

EXAMPLES = Path(__file__).parents[2] / "pipelines" / "script-hosting"
TABLES = tomllib.loads((EXAMPLES / "runner.toml").read_text())["script"]
# A stand-in keeps the running version in the file `running`, and misbehaves if the file `broken` exists.
STAND_INS = {
    "folders": {  # an unprivileged user, with a sudoers rule unless the file `no-rule` exists
        "id": "echo 999",
        "sudo": '[ ! -e no-rule ] && { [ "$2" = -l ] || { shift; SUDO_USER=runner "$@"; }; }',
        "systemctl": '[ -n "$SUDO_USER" ] && [ "$*" = "restart shop.service" ]',
        "curl": "[ ! -e broken ]",
    },
    "kamal": {
        "docker": """case $2 in
            --all) printf '%s\\n' shop-web-1.10.0 shop-web-1.10.0_replaced_9f3c shop-web-1.9.0 kamal-proxy ;;
            *) printf '%s\\n' "shop-web-$(cat running)" kamal-proxy ;;
        esac""",
        "kamal": '[ -e broken ] || echo "$2" > running',  # exits with 0 either way
    },
    "dokku": {
        "docker": "case $1 in images) printf '%s\\n' 1.10.0 latest 1.9.0 '<none>' ;; ps) cat running running ;; esac",
        "dokku": '[ ! -e broken ] && echo "${3##*:}" > running',
    },
    "nomad": {
        "nomad": """case $2 in
            history) echo '[{"Version": 2, "Meta": {"version": "1.10.0"}}, {"Version": 1, "Meta": {"version": "1.9.0"}},
                {"Version": 0, "Meta": null}]' ;;
            allocs) if grep -q 1.9.0 running; then number=1; else number=2; fi
                printf '[{"ClientStatus": "running", "JobVersion": %s},' $number
                echo '{"ClientStatus": "complete", "JobVersion": 0}]' ;;
            revert) [ ! -e broken ] && echo "1.$(($4 + 8)).0" > running ;;
        esac"""
    },
}


@dataclass
class DirectContext:
    """A job context that runs processes and reports to no portal."""

    state_directory: Path

    def run(self, argv, directory, environment, *, capture=False):
        process = subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True, check=False)
        return JobResult(JobStatus.FINISHED, "", process.returncode, process.stderr, {"stdout": process.stdout})

    def mask(self, text):
        return text


@pytest.fixture(params=[name for name in TABLES if name != "coolify"])  # its stand-in is a server, below
def run_job(request, tmp_path, monkeypatch):
    """Executes an operation of one example, with 1.10.0 running and 1.9.0 retained."""
    monkeypatch.setenv("NOMAD_TOKEN", "dummy-token")
    for tool, script in STAND_INS[request.param].items():
        (tmp_path / tool).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / tool).chmod(0o755)
    (tmp_path / "python3").symlink_to(sys.executable)
    (tmp_path / "running").write_text("1.10.0\n")
    for release in ("1.9.0", "1.10.0"):
        (tmp_path / "releases" / release).mkdir(parents=True)
    (tmp_path / "current").symlink_to(tmp_path / "releases" / "1.10.0")
    table = {**TABLES[request.param], "directory": str(tmp_path)}
    table["set"] = {**table["set"], "APP_ROOT": str(tmp_path), "PATH": f"{tmp_path}:/usr/bin:/bin"}
    for command in ("list", "current", "rollback"):
        executable, *arguments = table[command]
        table[command] = [str(EXAMPLES / Path(executable).name), *arguments]
    target = parse_target(request.param, table)

    def execute(operation, **arguments):
        return target.prepare(Job(JobKind.SCRIPT, request.param, operation, arguments)).execute(DirectContext(tmp_path))

    return execute


def test_example_rolls_back_and_forward(run_job):
    status = run_job("status").data
    assert (status["current"], [release["reference"] for release in status["releases"]]) == (
        "1.10.0",
        ["1.10.0", "1.9.0"],
    )
    for release in ("1.9.0", "1.10.0"):
        assert run_job("rollback", release=release).exit_code == 0
        status = run_job("status").data
        assert (status["current"], status["problem"]) == (release, "")


def test_failed_rollback_is_not_reported_as_done(run_job, tmp_path):
    (tmp_path / "broken").touch()

    assert run_job("rollback", release="1.9.0").exit_code != 0
    status = run_job("status").data
    assert status["current"] == "1.10.0" or status["problem"]


@pytest.mark.parametrize("run_job", ["folders"], indirect=True)
def test_failed_restart_restores_the_symlink(run_job, tmp_path):
    (tmp_path / "no-rule").touch()

    result = run_job("rollback", release="1.9.0")

    assert result.exit_code == 1
    assert "sudoers" in result.output
    status = run_job("status").data
    assert (status["current"], status["problem"]) == ("1.10.0", "")


def test_unlisted_release_is_rejected(run_job):
    with pytest.raises(JobRejectedError):
        run_job("rollback", release="1.9.0/../../etc")

    assert run_job("status").data["current"] == "1.10.0"


# --- Coolify ----------------------------------------------------------------------------------------------------------

COOLIFY_TABLE = TABLES["coolify"]
APPLICATION = f"/api/v1/applications/{COOLIFY_TABLE['set']['APPLICATION_UUID']}"
DEPLOYMENT = "/api/v1/deployments/d1"
TOKEN = "dummy-token"
OLD_COMMIT, NEW_COMMIT = "a" * 40, "b" * 40


class CoolifyHandler(BaseHTTPRequestHandler):
    """Answers each path with the next of the server's `responses` for it."""

    def do_GET(self):
        is_authorised = self.headers["Authorization"] == f"Bearer {TOKEN}"
        body = self.server.responses[self.path].pop(0) if is_authorised else {"message": "Unauthenticated."}
        self.send_response(200 if is_authorised else 401)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_POST(self):
        self.server.posted.append(json.loads(read_body(self)))
        self.do_GET()


@pytest.fixture
def coolify():
    with LocalHTTPServer(("127.0.0.1", 0), CoolifyHandler) as server:
        server.posted = []
        server.responses = {f"{APPLICATION}/rollback": [{"message": "Queued.", "deployment_uuid": "d1"}]}
        Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        yield server
        server.shutdown()


def run_coolify_command(coolify, name, token=TOKEN):
    executable, *arguments = (argument.format(release=OLD_COMMIT) for argument in COOLIFY_TABLE[name])
    environment = {
        **COOLIFY_TABLE["set"],
        "COOLIFY_URL": f"http://127.0.0.1:{coolify.server_port}/",
        "COOLIFY_TOKEN": token,
    }
    command = [sys.executable, EXAMPLES / Path(executable).name, *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def test_coolify_lists_only_commits(coolify):
    tags = [NEW_COMMIT, f"{NEW_COMMIT}-build", "pr-7", OLD_COMMIT]
    coolify.responses[f"{APPLICATION}/rollback-images"] = [{"images": [{"tag": tag} for tag in tags]}]

    assert run_coolify_command(coolify, "list").stdout.split() == [NEW_COMMIT, OLD_COMMIT]


@pytest.mark.parametrize(("current", "printed"), [(NEW_COMMIT, NEW_COMMIT), (None, "")], ids=["known", "unknown"])
def test_coolify_current_release_is_printed_if_known(coolify, current, printed):
    coolify.responses[f"{APPLICATION}/rollback-images"] = [{"current": current}]

    result = run_coolify_command(coolify, "current")

    assert (result.returncode, result.stdout.strip()) == (0, printed)


@pytest.mark.parametrize(
    ("statuses", "exit_code"), [(["in_progress", "finished"], 0), (["failed"], 1), (["cancelled-by-user"], 1)]
)
def test_coolify_rollback_succeeds_only_once_the_deployment_has_finished(coolify, statuses, exit_code):
    coolify.responses[DEPLOYMENT] = [{"status": status} for status in statuses]

    assert run_coolify_command(coolify, "rollback").returncode == exit_code
    assert (coolify.posted, coolify.responses[DEPLOYMENT]) == ([{"commit": OLD_COMMIT}], [])


def test_coolify_skipped_deployment_fails_with_its_reason(coolify):
    coolify.responses[f"{APPLICATION}/rollback"] = [{"message": "Already queued."}]

    result = run_coolify_command(coolify, "rollback")

    assert result.returncode == 1
    assert "Already queued." in result.stderr


def test_coolify_rejected_token_is_reported_without_its_value(coolify):
    result = run_coolify_command(coolify, "list", token="revoked-token")

    assert (result.returncode, result.stdout) == (1, "")
    assert "401" in result.stderr
    assert "revoked-token" not in result.stderr
