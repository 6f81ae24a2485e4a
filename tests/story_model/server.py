"""The team's server, in process. Its site and its runner both answer from the model."""

from __future__ import annotations

import hashlib
from collections import Counter
from datetime import timedelta

from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.runners import Job, JobAttempt, JobResult, JobStatus, RunnerStatus
from tests.story_model.clock import START
from tests.story_model.model import Model, Switch
from tests.story_model.worker import Worker

PUBLIC_URL = "http://127.0.0.1:9"  # requests to it are intercepted
SECOND_PUBLIC_URL = "http://127.0.0.2:9"  # of an environment that never fails; also intercepted
INVENTORY = {"script": {"shop": {"title": "Shop", "url": "", "timeout_seconds": 30}}}
NORMAL_SECONDS, SLOW_SECONDS = 0.05, 1.5


class Server:
    """Implements `RunnerChannel`."""

    runner_id = "web-1"

    def __init__(self, model: Model) -> None:
        self.model = model
        self.owed_errors: Counter[tuple[str, str]] = Counter()  # in percent, by task and URL
        self.kills_worker_during_switch = False

    def respond(self, url: str) -> Response:
        """Spread errors evenly over each task's requests to a URL, so that no verdict depends on luck."""
        if url.startswith(SECOND_PUBLIC_URL):
            return Response(url, 200, {}, b"", NORMAL_SECONDS)
        key = (Worker.current_task, url)
        error_count, self.owed_errors[key] = divmod(self.owed_errors[key] + self.model.error_percent, 100)
        error_status = 503 if self.model.is_starting else 500
        seconds = SLOW_SECONDS if self.model.live.is_slow else NORMAL_SECONDS
        return Response(url, error_status if error_count else 200, {}, b"", seconds)

    def get_status(self) -> RunnerStatus:
        return RunnerStatus(self.runner_id, "", None, INVENTORY)

    def run(self, job: Job, attempt: JobAttempt | None = None) -> JobResult:
        if job.operation == "rollback":
            if not attempt.permit():
                return JobResult(JobStatus.NOT_STARTED, "The job was not permitted.")
            target = self.model.get_release(job.arguments["release"])
            self.model.switches.append(Switch(self.model.now, self.model.live, target))
            self.model.put_live(target)
            if self.kills_worker_during_switch:
                self.kills_worker_during_switch = False
                raise SystemExit
        data = self._build_status() if job.operation == "status" else {}
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def _build_status(self) -> dict[str, object]:
        model = self.model
        reports_outage = model.is_database_down and model.database_outage.is_reported
        return {
            "current": model.live.version,
            "detail": f"{model.live.version} is running.",
            "dependencies": [{"name": "db", "problem": "is unhealthy" if reports_outage else ""}],
            "releases": [
                {
                    "reference": release.version,
                    "version": release.version,
                    "commit": hashlib.sha256(model.releases[release.build].version.encode()).hexdigest()[:40],
                    "created_at": (START + timedelta(seconds=release.deployed_at)).isoformat(),
                    "available": True,
                }
                for release in reversed(model.releases)
            ],
        }
