"""Measures release verification on faulty and healthy releases: `python -m tests.benchmarks.faulty_releases`."""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack, ExitStack, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from tests.benchmarks.faulty_releases import conditions, nextjs, report
from tests.benchmarks.faulty_releases.conditions import Condition
from tests.benchmarks.faulty_releases.portal import LOOPBACK, WARM_UP_SECONDS, Portal, download, run_portal
from tests.benchmarks.faulty_releases.report import Result
from tests.benchmarks.faulty_releases.scenarios import Scenario, list_faulty_scenarios, list_healthy_scenarios
from tests.benchmarks.faulty_releases.servers import Site, build_command, run_prometheus, run_varnish
from tests.benchmarks.faulty_releases.service import BASELINE_VERSION, SWITCH_GAP_SECONDS, Service
from tests.benchmarks.faulty_releases.spa import scenarios as spa
from tests.benchmarks.faulty_releases.spa.browser import BrowserVisitors, run_browser
from tests.benchmarks.faulty_releases.truth import measure_truth
from tests.benchmarks.faulty_releases.workers import ScriptTarget, WorkerProject, run_runner
from tests.compose.engine import run_private_engine
from tests.free_ports import find_free_port
from tests.nextjs.server import ensure_built
from tests.runners.docker.conftest import find_skip_reason

HISTORY_SECONDS = 60  # how long a service runs before it is added to the portal
STAGGER_SECONDS = 2
FIRST_VISIT_SECONDS = SWITCH_GAP_SECONDS + WARM_UP_SECONDS + 1  # earlier visits do not count towards the truth


@dataclass
class Benchmark:
    """One run, whose files are in `directory`."""

    directory: Path
    window_minutes: int
    seed: int
    faulty_kinds: set[str]
    condition: Condition | None
    results: list[Result] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def run(self, scenarios: Sequence[Scenario]) -> None:
        """Start the servers, run all scenarios concurrently, and stop the servers."""
        if any(scenario.is_nextjs for scenario in scenarios):
            ensure_built()
        remote_address = LOOPBACK
        if self.condition is Condition.DROPPED_PACKETS:
            for program in ("varnishd", "prometheus"):
                build_command(program)  # downloads it while that is still possible
            conditions.enter_private_network()
            remote_address = conditions.REMOTE_ADDRESS
        ports = iter_free_ports()
        sites = [
            Site(scenario.name, next(ports), next(ports), is_cached=scenario.is_synthetic) for scenario in scenarios
        ]
        with ExitStack() as stack:
            varnish = stack.enter_context(run_varnish(sites, self.directory))
            prometheus_url = stack.enter_context(run_prometheus(sites, next(ports), self.directory))
            api = stack.enter_context(run_portal(self.directory, next(ports), remote_address))
            targets = {}
            for scenario, site in zip(scenarios, sites, strict=True):
                if scenario.via_runner:
                    targets[site.name] = ScriptTarget(site.public_url, self.directory / f"{site.name}.releases")
                    targets[site.name].deploy(BASELINE_VERSION)
            if worker_names := [scenario.name for scenario in scenarios if scenario.has_worker]:
                engine = stack.enter_context(run_private_engine(with_outbound_access=False))
                for name in worker_names:
                    targets[name] = WorkerProject.create(engine, self.directory / name)
                    targets[name].deploy(BASELINE_VERSION, crashes=False)
            hosting_ids = stack.enter_context(run_runner(api, targets, self.directory)) if targets else {}
            services = [
                Service(scenario, site, varnish, targets.get(site.name), self.seed)
                for scenario, site in zip(scenarios, sites, strict=True)
            ]
            cli_path = download(api, "rollback-portal.pyz", self.directory)
            portal = Portal(api, prometheus_url, self.window_minutes, remote_address, cli_path)
            asyncio.run(self._run_services(services, portal, hosting_ids))
            self.errors += [f"A healthy release caused an incident: {title}" for title in portal.list_incidents()]

    async def _run_services(self, services: Sequence[Service], portal: Portal, hosting_ids: dict[str, str]) -> None:
        """Stagger the services. An error in one is reported, and does not discard the results of the others."""
        tasks, baselines_done, disturbance = {}, None, None
        if self.condition:
            baselines_done = asyncio.Barrier(len(services) + 1)
            disturbance = asyncio.create_task(conditions.disturb(self.condition, baselines_done, self.directory))
        async with AsyncExitStack() as stack:
            if spa_services := [service for service in services if service.scenario.is_spa]:
                browser = await stack.enter_async_context(run_browser())
                for service in spa_services:
                    service.visitors = BrowserVisitors(service.site.proxy_port, browser, FIRST_VISIT_SECONDS)
            for service in services:
                name = service.site.name
                tasks[name] = asyncio.create_task(
                    self._run_service(service, portal, hosting_ids.get(name), baselines_done)
                )
                await asyncio.sleep(STAGGER_SECONDS)
            await asyncio.gather(*(self._report_error(name, task, baselines_done) for name, task in tasks.items()))
        if disturbance:
            disturbance.cancel()
            with suppress(asyncio.CancelledError):
                await disturbance

    async def _report_error(self, name: str, task: asyncio.Task[None], baselines_done: asyncio.Barrier | None) -> None:
        try:
            await task
        except Exception:
            self.errors.append(f"{name}: the scenario did not complete.\n{traceback.format_exc()}")
            log(self.errors[-1])
            if baselines_done:
                await baselines_done.abort()

    async def _run_service(
        self, service: Service, portal: Portal, hosting_id: str | None, baselines_done: asyncio.Barrier | None
    ) -> None:
        kind, page_views = service.scenario.name, service.visitors.page_views
        baseline = await service.observe_baseline(portal, hosting_id, HISTORY_SECONDS, baselines_done)
        log(f"{kind}: the baseline is {baseline.verdict.state}. {baseline.verdict.reason}")
        candidate = await service.observe_candidate(portal)
        log(f"{kind}: the candidate is {candidate.verdict.state}. {candidate.verdict.reason}")
        truth = measure_truth(
            [view for view in page_views if baseline.deployed_at <= view.started_at < baseline.decided_at],
            [view for view in page_views if view.started_at >= candidate.deployed_at + WARM_UP_SECONDS],
        )
        self.results.append(
            Result(
                kind,
                kind in self.faulty_kinds,
                truth,
                baseline,
                candidate,
                service.scenario.may_be_inconclusive,
                service.scenario.has_paths or service.scenario.is_synthetic,  # which has metrics
                service.scenario.may_be_missed,
            )
        )
        report.write_results(self.results, self.directory / "results.json")
        (self.directory / f"page-views-{kind}.json").write_text(json.dumps([asdict(view) for view in page_views]))


def iter_free_ports() -> Iterator[int]:
    """Yield distinct unused ports."""
    used_ports = set()
    while True:
        if (port := find_free_port()) not in used_ports:
            used_ports.add(port)
            yield port


def log(message: str) -> None:
    print(time.strftime("%T"), message, file=sys.stderr, flush=True)


def main() -> int:
    """Run the benchmark, print the report, and return 1 if a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.faulty_releases", description=__doc__)
    parser.add_argument("--window-minutes", type=int, default=5, help="the verification window (default: 5)")
    parser.add_argument("--only", nargs="+", metavar="KIND", help="run only these kinds")
    parser.add_argument("--seed", type=int, default=1, help="seeds the visitors and the applications (default: 1)")
    parser.add_argument("--directory", type=Path, help="a new directory for the data and results, which are kept")
    modes = parser.add_mutually_exclusive_group()
    modes.add_argument("--spa", action="store_true", help="run the single-page application's kinds instead")
    modes.add_argument("--condition", type=Condition, choices=Condition, help="disturb the portal's machine")
    options = parser.parse_args()
    if options.condition and not options.only:
        options.only = conditions.DEFAULT_KINDS

    faulty_scenarios = list_faulty_scenarios(60 * options.window_minutes) + nextjs.FAULTY_SCENARIOS
    scenarios = list_healthy_scenarios(60 * options.window_minutes) + nextjs.HEALTHY_SCENARIOS + faulty_scenarios
    if options.spa:
        faulty_scenarios, scenarios = spa.FAULTY_SCENARIOS, spa.HEALTHY_SCENARIOS + spa.FAULTY_SCENARIOS
    if options.only:
        if unknown_kinds := set(options.only) - {scenario.name for scenario in scenarios}:
            parser.error(f"unknown kinds: {', '.join(sorted(unknown_kinds))}")
        scenarios = [scenario for scenario in scenarios if scenario.name in options.only]
    skip_reason = find_skip_reason()
    skipped = [scenario for scenario in scenarios if scenario.has_worker and skip_reason]
    if skipped == scenarios:
        parser.error(skip_reason)
    directory = (options.directory or Path(tempfile.mkdtemp(prefix="faulty-releases-"))).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    if any(directory.iterdir()):
        parser.error(f"{directory} is not empty")
    directory.chmod(0o711)  # under root, the database user must traverse it

    log(f"Writing to {directory}")
    benchmark = Benchmark(
        directory,
        options.window_minutes,
        options.seed,
        {scenario.name for scenario in faulty_scenarios},
        options.condition,
    )
    benchmark.run([scenario for scenario in scenarios if scenario not in skipped])
    print(report.format_report(benchmark.results))
    for scenario in skipped:
        print(f"Skipped {scenario.name}: {skip_reason}")
    problems = benchmark.errors + report.list_missed_targets(benchmark.results)
    print("\n".join(problems) or "All targets are met.")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
