"""Measures a first start, management commands and the main pages: `python -m tests.benchmarks.startup`.

Each round also runs `manage.py check` in an empty Django project, and the results are medians of ratios to that unit.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

import httpx

from rollback_portal.instance.data_dir import ROOT
from tests.benchmarks.baseline import empty_project, read_children_cpu_seconds
from tests.stories.demo import Instance, running_instance
from tests.support.waiting import wait_until

START_ROUNDS, COMMAND_ROUNDS, PAGE_ROUNDS, REQUESTS_PER_ROUND = 3, 5, 3, 7
APPROVAL_PAGE = "Incident page with a pending approval"
FRESH_CLONE = "Fresh clone until the demo is usable"
TARGET_UNITS = {  # elapsed
    FRESH_CLONE: 70,
    "First `bin/up`": 20,
    "`token create`": 3.2,
    "Overview page": 0.27,
    "Incident page": 0.23,
    APPROVAL_PAGE: 0.3,
}
USER = "incident-commander@motion-mavericks.example"
COMMANDS = {
    "`token create`": ("token", "create", "--user", USER, "--name", "Benchmark"),
    "`freeze`": ("freeze", "--user", USER, "--stops", "deployments", "--reason", "Benchmark"),
}
# Visited between timed requests, as a user would. Their queries evict prepared statements from the connections.
OTHER_PAGES = (
    "/incidents/", "/rollbacks/", "/approvals/", "/services/", "/playbooks/", "/matrix/", "/drills/", "/people/",
    "/incident-metrics/performance/", "/release-verification/", "/search/?q=rollback",
)  # fmt: skip
SIGN_IN_SCRIPT = f"""
from django.conf import settings
from django.test import Client
from django.urls import reverse
from apps.accounts.models import Person
from apps.incidents.models.incidents import Incident
person, client = Person.objects.get(email={USER!r}), Client()
client.force_login(person.user)
incident = Incident.objects.filter(organisation=person.organisation).active().earliest("number")
print(settings.SESSION_COOKIE_NAME, client.session.session_key, reverse("incidents:incident", args=[incident.pk]))
"""
PROPOSAL_SCRIPT = f"""
from django.conf import settings
from django.test import Client
from apps.accounts.models import Person
from apps.approvals.voters.voters import get_eligible_assignments
from tests.benchmarks.filled import propose_rollback
rollback, client = propose_rollback(Person.objects.get(email={USER!r}).organisation), Client()
approval_request = rollback.approval_request
client.force_login(get_eligible_assignments(approval_request, approval_request.slots.all()[0].roles)[0].person.user)
print(settings.SESSION_COOKIE_NAME, client.session.session_key, rollback.incident.get_absolute_url())
"""


class Timing(NamedTuple):
    """Elapsed and CPU time. On a busy machine, only the CPU time is meaningful."""

    wall_seconds: float
    cpu_seconds: float


def time_children(action: Callable[[], object]) -> Timing:
    """Time an action that runs child processes to completion."""
    started_at, cpu_before = time.perf_counter(), read_children_cpu_seconds()
    action()
    return Timing(time.perf_counter() - started_at, read_children_cpu_seconds() - cpu_before)


def time_first_start() -> Timing:
    """Time `bin/up` on a new data directory until it is ready. The CPU time covers all processes and their shutdown."""
    started_at, cpu_before = time.perf_counter(), read_children_cpu_seconds()
    with running_instance(partial(Instance, "up")):
        wall_seconds = time.perf_counter() - started_at
    return Timing(wall_seconds, read_children_cpu_seconds() - cpu_before)


def time_later_start(demo: Instance) -> Timing:
    """Time the start of an existing demo. The CPU time includes its shutdown."""
    demo.stop()
    started_at, cpu_before = time.perf_counter(), read_children_cpu_seconds()
    demo.start()
    demo.wait_until_ready()
    wall_seconds = time.perf_counter() - started_at
    demo.stop()
    return Timing(wall_seconds, read_children_cpu_seconds() - cpu_before)


def sign_in_as_commander(client: httpx.Client) -> httpx.Response:
    """Use the demo's sign-in button, and return the overview. The client must follow redirects."""
    client.get("/").raise_for_status()
    csrf_token = next(value for name, value in client.cookies.items() if "csrf" in name)
    return client.post("/demo/sign-in/", data={"account": USER, "csrfmiddlewaretoken": csrf_token})


class NewDemo(Instance):
    """A demo that counts as ready once it has printed its URL and shows the commander the rollback to approve."""

    def wait_until_ready(self) -> None:
        wait_until(
            lambda: self.url in self.output_path.read_text() or self.process.poll() is not None,
            timeout=600,
            description=self.output_path.read_text,
            interval=0.1,
        )
        assert self.process.poll() is None, self.output_path.read_text()
        with httpx.Client(base_url=self.url, follow_redirects=True, timeout=60, trust_env=False) as client:
            assert "Review rollback" in sign_in_as_commander(client).text


def time_fresh_clone() -> Timing:
    """Time `bin/demo` in a clone of HEAD with empty package caches, until a visitor has signed in."""
    with tempfile.TemporaryDirectory(prefix="portal-clone-") as directory:
        Path(directory).chmod(0o711)  # as root, the database user must traverse it
        subprocess.run(["git", "clone", "--quiet", ROOT, f"{directory}/clone"], check=True)
        caches = {name: f"{directory}/{name}" for name in ("PIP_CACHE_DIR", "UV_CACHE_DIR", "RATTLER_CACHE_DIR")}
        started_at, cpu_before = time.perf_counter(), read_children_cpu_seconds()
        with running_instance(partial(NewDemo, f"{directory}/clone/bin/demo", **caches)):
            wall_seconds = time.perf_counter() - started_at
        return Timing(wall_seconds, read_children_cpu_seconds() - cpu_before)


def time_page(client: httpx.Client, url: str, web_pid: int) -> Timing:
    """Return the median response time and the mean CPU time of the web process, which excludes Postgres."""
    durations, cpu_seconds = [], 0.0
    for _ in range(REQUESTS_PER_ROUND):
        for other_url in OTHER_PAGES:
            client.get(other_url).raise_for_status()
        cpu_before = read_process_cpu_seconds(web_pid)
        durations.append(client.get(url).raise_for_status().elapsed.total_seconds())
        cpu_seconds += read_process_cpu_seconds(web_pid) - cpu_before
    return Timing(median(durations), cpu_seconds / REQUESTS_PER_ROUND)


def read_process_cpu_seconds(pid: int) -> float:
    """Return the user and system CPU time of a running process. Linux only."""
    user_ticks, system_ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")


def measure_row(name: str, measure: Callable[[], Timing], rounds: int, run_check: Callable[[], float]) -> str:
    """Alternate between the unit and the measurement, and return a table row."""
    samples = [(run_check(), measure()) for _ in range(rounds)]
    unit_seconds = median(unit for unit, _ in samples)
    wall_seconds = median(timing.wall_seconds for _, timing in samples)
    cpu_seconds = median(timing.cpu_seconds for _, timing in samples)
    wall_units = median(timing.wall_seconds / unit for unit, timing in samples)
    cpu_units = median(timing.cpu_seconds / unit for unit, timing in samples)
    target = TARGET_UNITS.get(name, "None")
    return (
        f"| {name} | {wall_seconds:.3g} | {cpu_seconds:.3g} | {wall_units:.3g} | {cpu_units:.3g} | {target} "
        f"| {unit_seconds:.2f} | {os.getloadavg()[0]:.1f} |"
    )


def measure_first_start(run_check: Callable[[], float]) -> Iterator[str]:
    """Yield the rows of the first starts."""
    yield measure_row(FRESH_CLONE, time_fresh_clone, START_ROUNDS, run_check)
    yield measure_row("First `bin/up`", time_first_start, START_ROUNDS, run_check)


def measure_demo(run_check: Callable[[], float]) -> Iterator[str]:
    """Yield the rows of the pages and commands, measured on a running demo."""
    with running_instance(partial(Instance, "demo")) as demo:
        cookie_name, session_key, incident_url = demo.run_portal("shell", "-v", "0", "-c", SIGN_IN_SCRIPT).split()
        with httpx.Client(base_url=demo.url, cookies={cookie_name: session_key}, timeout=60, trust_env=False) as client:
            for name, url in (("Overview page", "/"), ("Incident page", incident_url)):
                measure = partial(time_page, client, url, demo.pid("web"))
                measure()  # compiles the templates and opens the connections
                yield measure_row(name, measure, PAGE_ROUNDS, run_check)
        for name, arguments in COMMANDS.items():
            measure = partial(time_children, partial(demo.run_portal, *arguments))
            yield measure_row(name, measure, COMMAND_ROUNDS, run_check)
        yield measure_row("Later `bin/demo`", partial(time_later_start, demo), START_ROUNDS, run_check)


def measure_approval(run_check: Callable[[], float]) -> Iterator[str]:
    """Yield the row of the incident page as an approver sees it, with the approval form."""
    with running_instance(partial(Instance, "demo")) as demo:
        cookie_name, session_key, url = demo.run_portal("shell", "-v", "0", "-c", PROPOSAL_SCRIPT).split()
        with httpx.Client(base_url=demo.url, cookies={cookie_name: session_key}, timeout=60, trust_env=False) as client:
            if "data-approve>" not in client.get(url).text:
                raise RuntimeError("The incident page has no approval form.")
            measure = partial(time_page, client, url, demo.pid("web"))
            measure()  # compiles the templates and opens the connections
            yield measure_row(APPROVAL_PAGE, measure, PAGE_ROUNDS, run_check)


BENCHMARKS = {"first-start": measure_first_start, "demo": measure_demo, "approval": measure_approval}


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.startup", description=__doc__)
    parser.add_argument("--only", choices=BENCHMARKS, help="run one benchmark")
    only = parser.parse_args().only
    print("| Measure | Elapsed (s) | CPU (s) | Elapsed (units) | CPU (units) | Target (units) | Unit (s) | Load |")
    print("|---|---|---|---|---|---|---|---|")
    with empty_project() as run_check:
        for name in [only] if only else BENCHMARKS:
            for row in BENCHMARKS[name](run_check):
                print(row, flush=True)


if __name__ == "__main__":
    main()
