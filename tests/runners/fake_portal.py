"""A scripted portal on loopback, and a runner process started from the single file."""

import functools
import json
import py_compile
import subprocess
import sys
import tempfile
import threading
import time
import uuid
import zipfile
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from apps.portal.views.client_zipapp import build_archive
from rollback_portal.distribution import VERSION
from rollback_portal.runner.protocol import Job, JobEnvelope, JobKind, sign
from tests.support.servers import LocalThreadingHTTPServer, read_body

KEY, RUNNER_ID, SECRET = b"k" * 32, "runner-1", "s3cret-value"
CONFIGURATION = """
[script.shop]
directory = "{directory}"
list = ["/usr/bin/printf", 'v1\\n$(touch injected);x\\n']
current = ["/bin/echo", "v1"]
rollback = ["/bin/sh", "rollback.sh", "{{release}}"]
release_pattern = ".+"
environment = ["PASSWORD"]
"""


class FakePortal(LocalThreadingHTTPServer):
    """Records requests by endpoint. `faults[endpoint]` is "drop" (the next response), "hold" or an HTTP status."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.changed = threading.Condition()
        self.queue, self.faults, self.stop_reason, self.is_granting = [], {}, "", True
        self.requests = {"enrol": [], "poll": [], "start": [], "output": [], "result": [], "local-rollbacks": []}
        self.results, self.text = {}, ""
        self.version = VERSION

    def wait_for(self, predicate):
        with self.changed:
            assert self.changed.wait_for(predicate, 30)

    def set_faults(self, **faults) -> None:
        with self.changed:
            self.faults = faults
            self.changed.notify_all()

    def deliver(self, message) -> None:
        with self.changed:
            self.queue.append(message)
            self.changed.notify_all()

    def submit(self, **options) -> str:
        job_id, message = build_job(**options)
        self.deliver(message)
        return job_id

    def wait_for_result(self, job_id: str) -> dict:
        self.wait_for(lambda: job_id in self.results)
        return self.results[job_id]

    def respond(self, path: list[str], body: dict) -> tuple[int, dict] | None:
        endpoint = path[-1]
        self.requests[endpoint].append(body)
        self.changed.notify_all()
        if endpoint == "poll":
            self.changed.wait_for(
                lambda: self.queue or "poll" in self.faults or self.requests["poll"][-1] is not body,
                body["wait_seconds"],
            )
            if self.requests["poll"][-1] is not body:
                return None  # from a runner that was killed
        fault = self.faults.get(endpoint)
        if fault == "hold":
            self.changed.wait_for(lambda: endpoint not in self.faults)
            return None
        if isinstance(fault, int):
            return fault, {}
        response = self._handle(path, body)
        self.changed.notify_all()
        if fault == "drop":
            del self.faults[endpoint]
            return None
        return 200, response

    def _handle(self, path: list[str], body: dict) -> dict:
        if path[-1] == "enrol":
            return {"id": RUNNER_ID, "name": "web-1", "token": "runner-token", "signing_key": KEY.hex()}
        if path[-1] == "poll":
            jobs, self.queue = self.queue, []
            return {"jobs": jobs, "now": time.time(), "version": self.version}
        if path[-1] == "local-rollbacks":
            return {"recorded": body["id"]}
        if path[-1] == "start":
            return {"granted": self.is_granting, "reason": "Frozen."}
        if path[-1] == "output":
            self.text = self.text[: body["offset"]] + body["text"]
            return {"next_offset": len(self.text), "stop": self.stop_reason}
        self.results[path[-2]] = body
        return {}


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(read_body(self))
        with self.server.changed:
            response = self.server.respond(self.path.split("/"), body)
        if response:
            self.send_response(response[0])
            self.send_header("Content-Type", "application/json" if response[0] == 200 else "application/problem+json")
            self.end_headers()
            self.wfile.write(json.dumps(response[1]).encode())

    def log_request(self, *_) -> None:
        """Log nothing: `FakePortal.requests` has every request, and a long poll can outlive its test."""


def build_job(*, key=KEY, runner_id=RUNNER_ID, expires_in=60, **fields) -> tuple[str, dict]:
    defaults = {"kind": JobKind.SCRIPT, "target": "shop", "operation": "rollback", "arguments": {"release": "v1"}}
    envelope = JobEnvelope(str(uuid.uuid4()), runner_id, "attempt", time.time() + expires_in, Job(**defaults | fields))
    return envelope.id, sign(envelope, key)


@functools.cache
def build_compiled_archive() -> bytes:
    """Return the runner's zipapp with bytecode added. Compiling the sources takes two thirds of its start-up time."""
    with tempfile.TemporaryDirectory() as directory:
        archive_path = Path(directory, "runner.pyz")
        archive_path.write_bytes(build_archive("runner"))
        with zipfile.ZipFile(archive_path, "a") as archive:
            for name in archive.namelist():
                bytecode_path = py_compile.compile(
                    archive.extract(name, directory),
                    doraise=True,
                    invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH,
                )
                archive.write(bytecode_path, f"{name}c")
        return archive_path.read_bytes()


class RunnerProcess:
    """A runner whose rollback script appends its release to `runs`. It has no site-packages."""

    def __init__(self, directory: Path, portal: FakePortal) -> None:
        self.directory, self.portal = directory, portal
        (directory / "runner.pyz").write_bytes(build_compiled_archive())
        (directory / "runner.toml").write_text(CONFIGURATION.format(directory=directory))
        (directory / "runner.toml").chmod(0o600)
        self.set_script("")

    def set_script(self, script: str) -> None:
        (self.directory / "rollback.sh").write_text(f'echo "$1" >> runs\n{script}\n')

    def list_runs(self) -> list[str]:
        path = self.directory / "runs"
        return path.read_text().splitlines() if path.exists() else []

    def spawn(self) -> subprocess.Popen:
        url = f"http://127.0.0.1:{self.portal.server_port}"
        return subprocess.Popen(
            [sys.executable, "-IS", "runner.pyz", "run", "--config", "runner.toml", "--state-dir", "state"],
            cwd=self.directory,
            env={"PORTAL_URL": url, "RUNNER_ENROLMENT_TOKEN": "token", "PASSWORD": SECRET},
        )

    def start(self) -> None:
        poll_count = len(self.portal.requests["poll"])
        self.process = self.spawn()
        self.portal.wait_for(
            lambda: any(not poll["wait_seconds"] for poll in self.portal.requests["poll"][poll_count:])
        )

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
