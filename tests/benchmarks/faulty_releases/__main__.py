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
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from pathlib import Path

from tests.benchmarks.faulty_releases import report
from tests.benchmarks.faulty_releases.portal import WARM_UP_SECONDS, Portal, run_portal
from tests.benchmarks.faulty_releases.report import Result
from tests.benchmarks.faulty_releases.scenarios import Scenario, list_faulty_scenarios, list_healthy_scenarios
from tests.benchmarks.faulty_releases.servers import Site, run_prometheus, run_varnish
from tests.benchmarks.faulty_releases.service import BASELINE_VERSION, Service
from tests.benchmarks.faulty_releases.truth import measure_truth
from tests.benchmarks.faulty_releases.workers import WorkerProject, run_runner
from tests.compose.engine import run_private_engine
from tests.free_ports import find_free_port
from tests.runners.docker.conftest import find_skip_reason

HISTORY_SECONDS = 60  # how long a service runs before it is added to the portal
STAGGER_SECONDS = 2


@dataclass
class Benchmark:
    """One run, whose files are in `directory`."""

    directory: Path
    window_minutes: int
    seed: int
    faulty_kinds: set[str]
    results: list[Result] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def run(self, scenarios: Sequence[Scenario]) -> None:
        """Start the servers, run all scenarios concurrently, and stop the servers."""
        ports = iter_free_ports()
        sites = [Site(scenario.name, next(ports), next(ports)) for scenario in scenarios]
        with ExitStack() as stack:
            varnish = stack.enter_context(run_varnish(sites, self.directory))
            prometheus_url = stack.enter_context(run_prometheus(sites, next(ports), self.directory))
            api = stack.enter_context(run_portal(self.directory, next(ports)))
            workers, hosting_ids = {}, {}
            if worker_names := [scenario.name for scenario in scenarios if scenario.has_worker]:
                engine = stack.enter_context(run_private_engine(with_outbound_access=False))
                for name in worker_names:
                    workers[name] = WorkerProject.create(engine, self.directory / name)
                    workers[name].deploy(BASELINE_VERSION, crashes=False)
                hosting_ids = stack.enter_context(run_runner(api, workers, self.directory))
            services = [
                Service(scenario, site, varnish, workers.get(site.name), self.seed)
                for scenario, site in zip(scenarios, sites, strict=True)
            ]
            asyncio.run(self._run_services(services, Portal(api, prometheus_url, self.window_minutes), hosting_ids))

    async def _run_services(self, services: Sequence[Service], portal: Portal, hosting_ids: dict[str, str]) -> None:
        """Stagger the services. An error in one is reported, and does not discard the results of the others."""
        tasks = {}
        for service in services:
            name = service.site.name
            tasks[name] = asyncio.create_task(self._run_service(service, portal, hosting_ids.get(name)))
            await asyncio.sleep(STAGGER_SECONDS)
        for name, task in tasks.items():
            try:
                await task
            except Exception:
                self.errors.append(f"{name}: the scenario did not complete.\n{traceback.format_exc()}")
                log(self.errors[-1])

    async def _run_service(self, service: Service, portal: Portal, hosting_id: str | None) -> None:
        kind, page_views = service.scenario.name, service.visitors.page_views
        baseline = await service.observe_baseline(portal, hosting_id, HISTORY_SECONDS)
        log(f"{kind}: the baseline is {baseline.verdict.state}. {baseline.verdict.reason}")
        candidate = await service.observe_candidate(portal)
        log(f"{kind}: the candidate is {candidate.verdict.state}. {candidate.verdict.reason}")
        truth = measure_truth(
            [view for view in page_views if baseline.deployed_at <= view.started_at < baseline.decided_at],
            [view for view in page_views if view.started_at >= candidate.deployed_at + WARM_UP_SECONDS],
        )
        self.results.append(Result(kind, kind in self.faulty_kinds, truth, baseline, candidate))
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
    options = parser.parse_args()

    faulty_scenarios = list_faulty_scenarios(60 * options.window_minutes)
    scenarios = list_healthy_scenarios(60 * options.window_minutes) + faulty_scenarios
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
        directory, options.window_minutes, options.seed, {scenario.name for scenario in faulty_scenarios}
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
