"""What users get from a generated project: pages through its published port, and the result of a queued job."""

from __future__ import annotations

import uuid
from dataclasses import dataclass
from functools import partial

from tests.runners.docker.generated.containers import fetch_page
from tests.support.waiting import wait_until


@dataclass(frozen=True)
class Visit:
    """The distinct responses to each request. A request that fails gives ""."""

    home_page: frozenset[str]
    script: frozenset[str]  # part of the application's image, unless a mount hides it
    stylesheet: frozenset[str]  # from the volume that a job fills
    job_result: str  # the worker's version and options, or "" if no worker runs


@dataclass(frozen=True)
class Site:
    """`ports` has an entry for each request that it takes to reach all replicas. `pid` is the engine's."""

    pid: int
    ports: list[int]

    def fetch(self, path: str) -> frozenset[str]:
        return frozenset(fetch_page(self.pid, port, path) for port in self.ports)

    def visit(self, *, has_worker: bool) -> Visit:
        pages = map(self.fetch, ("/", "/assets/app.js", "/static/site.css"))
        return Visit(*pages, job_result=self._run_job() if has_worker else "")

    def _run_job(self) -> str:
        fetch, job_id = partial(fetch_page, self.pid, self.ports[0]), uuid.uuid4().hex
        assert fetch(f"/cgi-bin/enqueue?{job_id}") == "queued", "The site does not accept a job."
        return wait_until(
            lambda: fetch(f"/cgi-bin/result?{job_id}"), timeout=10, interval=0.1, description="a worker to run the job"
        )
