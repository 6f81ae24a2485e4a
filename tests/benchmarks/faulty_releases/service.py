"""Runs one scenario: deploys its two releases, sends visitors, and waits for the portal's verdicts."""

from __future__ import annotations

import asyncio
import json
import signal
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, dataclass, replace

from rollback_portal.instance.processes import build_parent_death_hook
from tests.benchmarks.faulty_releases import application
from tests.benchmarks.faulty_releases.portal import WARM_UP_SECONDS, Portal, Verdict
from tests.benchmarks.faulty_releases.scenarios import Release, Scenario
from tests.benchmarks.faulty_releases.servers import Site, Varnish
from tests.benchmarks.faulty_releases.spa import build as spa_build
from tests.benchmarks.faulty_releases.visitors import Visitors
from tests.benchmarks.faulty_releases.workers import RunnerTarget, ScriptTarget, WorkerProject
from tests.nextjs.server import build_start_command

BASELINE_VERSION, CANDIDATE_VERSION = "v1.0.0", "v2.0.0"
SWITCH_GAP_SECONDS, POLL_SECONDS = 2, 12
MIN_BROWSER_VISITS = 3  # a single failed visit would count as a brief outage
MAX_WINDOWS, MAX_EXTRA_SECONDS = 3, 300  # the portal may extend a window, and then wait for late metrics


@dataclass(frozen=True)
class Observation:
    """A deployment and its verdict, with Unix times. The verdict is `pending` if the portal reached none in time."""

    deployed_at: float
    decided_at: float
    verdict: Verdict


class Service:
    """The running shop of one scenario."""

    def __init__(self, scenario: Scenario, site: Site, varnish: Varnish, target: RunnerTarget | None, seed: int):
        self.scenario, self.site, self.varnish, self.target = scenario, site, varnish, target
        self.worker = target if isinstance(target, WorkerProject) else None
        self.seed = f"{seed}/{scenario.name}"
        self.visitors = Visitors(site.proxy_port)
        self.start_commands = {
            BASELINE_VERSION: self._build_start_command(scenario.baseline, BASELINE_VERSION),
            CANDIDATE_VERSION: self._build_start_command(scenario.candidate, CANDIDATE_VERSION),
        }

    async def observe_baseline(
        self, portal: Portal, hosting_id: str | None, history_seconds: float, done: asyncio.Barrier | None
    ) -> Observation:
        """Start the baseline, add the service to the portal after `history_seconds`, and wait for the verdict."""
        async with self._deploy(self.scenario.baseline, BASELINE_VERSION):
            await asyncio.sleep(history_seconds)
            await asyncio.to_thread(portal.add_service, self.scenario, self.site, hosting_id)
            if self.worker and not self.scenario.candidate.worker_crashes:  # a rollback would change the truth
                await asyncio.to_thread(portal.enable_automatic_rollback, self.site)
            observation = await self._observe(portal, BASELINE_VERSION)
            if done:
                await done.wait()
            return observation

    async def observe_candidate(self, portal: Portal) -> Observation:
        """Deploy the candidate, and keep it live until it has a verdict and visitors have seen a whole window."""
        release = self.scenario.candidate
        async with self._deploy(release, CANDIDATE_VERSION):
            if self.worker:
                await asyncio.to_thread(
                    self.worker.deploy,
                    CANDIDATE_VERSION,
                    crashes=release.worker_crashes,
                    migration_seconds=release.migration_seconds,
                )
            if isinstance(self.target, ScriptTarget):
                self.target.deploy(CANDIDATE_VERSION)
            observation = await self._observe(portal, CANDIDATE_VERSION)
            if release.behaviour.is_redesigned and observation.verdict.state == "inconclusive":
                await asyncio.to_thread(portal.accept_changed_pages, self.site, CANDIDATE_VERSION)
                observation = await self._wait_for_verdict(portal, CANDIDATE_VERSION, observation.deployed_at)
            await asyncio.sleep(observation.deployed_at + WARM_UP_SECONDS + 60 * portal.window_minutes - time.time())
            while self.scenario.is_spa and len(self.visitors.page_views) < MIN_BROWSER_VISITS:
                await asyncio.sleep(POLL_SECONDS)
        return observation

    @asynccontextmanager
    async def _deploy(self, release: Release, version: str) -> AsyncIterator[None]:
        """Serve a release and its visitors, who first meet a short gap without a web process."""
        async with asyncio.TaskGroup() as tasks:
            browsing = tasks.create_task(self.visitors.browse(release.traffic, f"{self.seed}/{version}/visitors"))
            await asyncio.sleep(SWITCH_GAP_SECONDS)
            serving = tasks.create_task(self._supervise(release, version))
            if release.purges_cache:
                await asyncio.to_thread(self.varnish.purge, self.site)
            yield
            browsing.cancel()
            serving.cancel()

    def _build_start_command(self, release: Release, version: str) -> list[str]:
        """Return the command of the web process. A real application is built on first use."""
        port, behaviour = self.site.application_port, release.behaviour
        if release.spa_trait:
            return spa_build.build_start_command(port, version, release.spa_trait)
        if self.scenario.is_nextjs:
            return build_start_command(port, release.broken_tables, release.hash_salt)
        if self.worker:
            behaviour = replace(behaviour, worker_heartbeat_path=str(self.worker.heartbeat_path))
        arguments = [str(port), f"{self.seed}/{version}", json.dumps(asdict(behaviour))]
        return [sys.executable, "-I", "-S", application.__file__, *arguments]

    async def _supervise(self, release: Release, version: str) -> None:
        """Run the web process until cancelled, killing and restarting it as the release specifies."""
        crash = release.crash
        output = asyncio.subprocess.DEVNULL if self.scenario.is_nextjs else None  # it logs every crashed request
        while True:
            process = await asyncio.create_subprocess_exec(
                *self.start_commands[version],
                stdout=output,
                stderr=output,
                preexec_fn=build_parent_death_hook(signal.SIGKILL),
            )
            try:
                with suppress(TimeoutError):
                    exit_status = await asyncio.wait_for(process.wait(), crash.uptime_seconds if crash else None)
                    raise RuntimeError(f"The application of {self.site.name} exited with {exit_status}.")
            finally:
                with suppress(ProcessLookupError):
                    process.kill()
                await process.wait()
            if crash.downtime_seconds is None:
                return
            await asyncio.sleep(crash.downtime_seconds)
            crash = crash if crash.repeats else None

    async def _observe(self, portal: Portal, version: str) -> Observation:
        deployed_at = time.time()
        await asyncio.to_thread(portal.register_deployment, self.site, version)
        if self.scenario.has_smoke_test:
            await portal.run_smoke_test(self.site, version)
        return await self._wait_for_verdict(portal, version, deployed_at)

    async def _wait_for_verdict(self, portal: Portal, version: str, deployed_at: float) -> Observation:
        deadline = time.time() + MAX_WINDOWS * 60 * portal.window_minutes + MAX_EXTRA_SECONDS
        while True:
            await asyncio.sleep(POLL_SECONDS)
            verdict = await asyncio.to_thread(portal.get_verdict, self.site, version)
            if verdict.state != "pending" or time.time() > deadline:
                return Observation(deployed_at, time.time(), verdict)
