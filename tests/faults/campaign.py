"""A fault campaign: concurrent executions in many environments under continuous fault injection."""

from __future__ import annotations

import itertools
import json
import random
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import psycopg

from tests.faults.clients import Clients
from tests.faults.clocks import PRODUCTION_TIMINGS, SCALED_TIMINGS
from tests.faults.executions import CampaignContext, Execution
from tests.faults.group_executions import LANE_SIZE, GroupExecution, split_into_lanes
from tests.faults.history import History
from tests.faults.injecting import Injector
from tests.faults.pulse import LivenessProbe
from tests.faults.restoring import find_problems, run_restore
from tests.faults.rig import ORGANISATIONS, Rig, Slot, running_rig
from tests.faults.snapshots import SnapshotRecorder
from tests.faults.tally import Tally
from tests.faults.tickets import TicketQueue
from tests.faults.viewing import Viewers
from tests.faults.watching import RunWatcher

TICK_SECONDS = 0.03  # supervisor loop interval
SETTLE_SECONDS = 75.0
VIEWERS = 8
GROUP_SLOTS = LANE_SIZE * len(ORGANISATIONS)  # in addition to the slots for single rollbacks
VIEWER_CATCH_UP_SECONDS = 20.0  # once the system is idle
DELIVERY_STALL_SECONDS = 65.0  # the checker reports notices as late after a minute
PRODUCTION_FAULT_DIVISOR = 5.0  # fewer faults with production timings, where recovery is slower
ACTIVE_RUNS_SQL = "SELECT id, state FROM rollbacks_rollback WHERE state IN ('queued', 'running', 'cancelling')"
UNCONSUMED_EVENTS_SQL = """SELECT 1 FROM timeline_failedevent UNION ALL
  SELECT 1 FROM timeline_head h WHERE h.seq > coalesce(
    (SELECT min(c.seq) FROM timeline_eventcursor c WHERE c.organisation_id = h.organisation_id), 0)"""
PENDING_NOTICES_SQL = f"""{UNCONSUMED_EVENTS_SQL} UNION ALL SELECT 1 FROM communications_notice
  WHERE state = 'sending' OR (state = 'waiting' AND next_attempt_at <= now())"""
DELIVERED_COUNT_SQL = "SELECT count(*) FROM communications_notice WHERE state = 'delivered'"


@dataclass(frozen=True)
class CampaignConfig:
    """Campaign options. `minutes` is the time limit and `per_second` the fault rate.

    `production` is the share of executions that run with production timings.
    """

    executions: int
    seed: int
    minutes: float = 60.0
    keep: Path | None = None
    slots: int = 16
    crowd: int = 48
    per_second: float = 0.5
    throwaway: bool = False
    production: float = 0.02
    restore: bool = True

    @property
    def parts(self) -> list[tuple[bool, range]]:
        """The campaign's phases as (uses production timings, execution numbers)."""
        scaled = self.executions - round(self.executions * self.production)
        parts = [(False, range(scaled)), (True, range(scaled, self.executions))]
        return [(production, numbers) for production, numbers in parts if numbers]


@dataclass
class CampaignResult:
    """The result of a campaign; `verdict` is the return value of `judging.judge`."""

    config: CampaignConfig
    tally: Tally
    verdict: dict[str, Any]
    seconds: float
    failpoints: dict[str, int]
    in_production: int = 0


def run_campaign(config: CampaignConfig, log: Callable[[str], None]) -> CampaignResult:
    """Set up the rig, run the campaign and check it. `log` receives progress at most once a second."""
    started_at = time.monotonic()
    keep = config.keep
    with running_rig(config.slots + GROUP_SLOTS, throwaway=config.throwaway, keep=keep, crowd=config.crowd) as rig:
        log(f"All processes started in {time.monotonic() - started_at:.0f}s. Evidence: {keep or rig.folder}")
        tally = Tally(History(rig.folder / "history" / "faults.jsonl", "campaign"))
        clients = Clients(rig.port, History(rig.folder / "history" / "clients.jsonl", "clients"))
        witness = rig.folder / "witness"
        with (
            RunWatcher(rig) as watch,
            SnapshotRecorder(rig, witness),
            LivenessProbe(rig) as pulse,
            Viewers(rig, witness, VIEWERS, config.seed) as viewers,
        ):
            context = CampaignContext(rig, clients, watch, tally, config.seed)
            scaled_count = 0
            for production, numbers in config.parts:
                scaled_count = tally.executions if production else 0
                if time.monotonic() - started_at < config.minutes * 60:
                    _run_phase(config, context, production, numbers, log)
            wait_for_notices(rig)
            viewers.wait_until_caught_up(VIEWER_CATCH_UP_SECONDS)
        verdict = kill_and_judge(rig, tally, keep_evidence=keep is not None)
        verdict["violations"] += [
            {"check": "pulse", "subject": "web", "what": description} for description in pulse.hangs
        ]
        for description in pulse.delays:
            log(f"Slow, but recovered: {description}")
        if config.restore:
            _check_restore(rig, clients, tally, verdict)
    # F2 faults are failpoint hits; count them by name.
    failpoints = Counter(fault.what for fault in tally.faults if fault.kind == "F2")
    production_count = tally.executions - scaled_count if rig.production_from else 0
    return CampaignResult(config, tally, verdict, time.monotonic() - started_at, failpoints, production_count)


def _check_restore(rig: Rig, clients: Clients, tally: Tally, verdict: dict[str, Any]) -> None:
    """Run F20 after the verdict, so that data lost by the restore does not count as a violation."""
    started_at = time.time()
    problems = find_problems(run_restore(rig, clients))
    verdict["violations"] += [{"check": "F20", "subject": "restore", "what": description} for description in problems]
    tally.record_fault("F20", "backup restored", started_at=started_at)


def _run_phase(
    config: CampaignConfig, context: CampaignContext, production: bool, numbers: range, log: Callable[[str], None]
) -> None:
    """Run executions with one set of timings."""
    per_second = config.per_second / (PRODUCTION_FAULT_DIVISOR if production else 1.0)
    rng = random.Random(f"{config.seed}/{'production' if production else 'parts'}")
    injector = Injector(context.rig, context.watch, context.tally, rng, per_second)
    if production:
        log(f"Running {len(numbers)} executions with production timings.")
        context.rig.use_production_timings()
    context.quiet.clear()
    _run_with_faults(config, context, injector, numbers, log)


def _run_with_faults(
    config: CampaignConfig, context: CampaignContext, injector: Injector, numbers: range, log: Callable[[str], None]
) -> None:
    """Run all slots while the main thread injects faults, then heal them and wait for runs to settle."""
    tickets = TicketQueue(numbers)
    threads = [
        threading.Thread(target=_run_slot, args=(context, slot, tickets), name=slot.name, daemon=True)
        for slot in context.rig.slots[: config.slots]
    ]
    threads += [
        threading.Thread(target=_run_lane, args=(context, lane, numbers.start), name=lane[0].name, daemon=True)
        for lane in split_into_lanes(context.rig.slots[config.slots :])
    ]
    for thread in threads:
        thread.start()
    ends_at, started_at = time.monotonic() + config.minutes * 60, time.monotonic()
    reports = itertools.count(1)
    report_number = next(reports)
    while any(thread.is_alive() for thread in threads):
        injector.tick(quiet=context.quiet.is_set())
        if time.monotonic() > ends_at:
            tickets.stop()
        if tickets.ending.is_set() and not context.quiet.is_set():
            context.quiet.set()
            injector.heal_all()
        if time.monotonic() - started_at > report_number * 5:
            report_number = next(reports)
            log(_format_progress(context, threads, time.monotonic() - started_at))
        time.sleep(TICK_SECONDS)
    context.quiet.set()
    injector.heal_all()
    _wait_until_settled(context.rig, injector)


def _run_slot(context: CampaignContext, slot: Slot, tickets: TicketQueue) -> None:
    """Run queued executions in one environment, requeuing any that could not start or raised an exception."""
    while ticket := tickets.take():
        try:
            if Execution(context, slot, ticket).run():
                continue
            context.tally.record_retry()
        except Exception:
            context.tally.record_anomaly(f"Execution {ticket.number} in {slot.name}: {traceback.format_exc()}")
        if not tickets.requeue(ticket):
            context.tally.record_anomaly(f"Execution {ticket.number} was abandoned because it could not start.")


def _run_lane(context: CampaignContext, lane: list[Slot], first_number: int) -> None:
    """Run coordinated rollbacks in one lane for as long as faults are injected."""
    for number in itertools.count(first_number):
        try:
            GroupExecution(context, lane, number).run()
        except Exception:
            context.tally.record_anomaly(f"Group execution {number} in {lane[0].name}: {traceback.format_exc()}")
        if context.quiet.is_set():
            return


def _format_progress(context: CampaignContext, threads: list[threading.Thread], seconds: float) -> str:
    alive = sum(thread.is_alive() for thread in threads)
    ends = ", ".join(f"{count} {state}" for state, count in context.tally.ends.most_common())
    return (
        f"{seconds:5.0f}s: {context.tally.executions} executions ({ends}), {context.tally.injected} faults, {alive} "
        "environments active"
    )


def _wait_until_settled(rig: Rig, injector: Injector) -> None:
    """Wait until no run is active, for at most the engine's recovery time."""
    deadline, active_runs = time.monotonic() + SETTLE_SECONDS, []
    while time.monotonic() < deadline:
        injector.tick(quiet=True)
        try:
            with rig.connect_database() as connection:
                active_runs = connection.execute(ACTIVE_RUNS_SQL).fetchall()
            if not active_runs:
                return
        except psycopg.Error:
            pass  # Postgres is restarting
        time.sleep(0.3)
    injector.tally.record_anomaly(f"Runs still active {SETTLE_SECONDS:.0f}s after the last fault: {active_runs}")


def wait_for_notices(rig: Rig) -> None:
    """Wait until all events are consumed and all due notices are delivered, or until delivery stalls.

    Each delivery restarts the timeout, because the time to drain a backlog depends on the machine's load.
    """
    delivered_count = 0
    deadline = time.monotonic() + DELIVERY_STALL_SECONDS
    with rig.connect_database() as connection:
        while time.monotonic() < deadline and connection.execute(PENDING_NOTICES_SQL).fetchone():
            (current_count,) = connection.execute(DELIVERED_COUNT_SQL).fetchone()
            if current_count > delivered_count:
                delivered_count = current_count
                deadline = time.monotonic() + DELIVERY_STALL_SECONDS
            time.sleep(0.3)  # poll: another process delivers them


def kill_and_judge(rig: Rig, tally: Tally, *, keep_evidence: bool = False) -> dict[str, Any]:
    """Kill all processes, collect the evidence and return the verdict of `judging.judge`."""
    for name in rig.children:  # stop writers for a consistent snapshot
        rig.kill(name)
    secrets = rig.databases.secrets
    canaries = {
        "database password": secrets["DATABASE_PASSWORD"],
        "secret key": secrets["SECRET_KEY"],
        "Vercel token": f"vercel_simulated_{rig.slots[0].name}",
        "Slack token": f"xoxb-simulated-{rig.slots[0].name}",
        "user API token": rig.people[rig.slots[0].organisation]["founder"].token,
    }
    witness = rig.folder / "witness"
    witness.mkdir(exist_ok=True)
    (witness / "outside.json").write_text(json.dumps({"vercel": rig.simulators.state("vercel")}))
    # Timeouts that the checker needs in order to judge request timing.
    clocks = {"call_seconds": float(SCALED_TIMINGS["ENGINE_CALL_SECONDS"])}
    if rig.production_from is not None:
        clocks["production_from"] = rig.production_from
        clocks["production_call_seconds"] = PRODUCTION_TIMINGS["ENGINE_CALL_SECONDS"]
    healed_at = max((fault.healed for fault in tally.faults), default=time.time())
    verdict: dict[str, Any] = rig.zygote.call(
        "tests.faults.judging:judge",
        rig.folder / "verdict.json",
        within=600,
        folder=str(rig.folder),
        faults=[asdict(fault) for fault in tally.faults],
        canaries=canaries,
        healed_at=healed_at,
        clocks=clocks,
        keep_evidence=keep_evidence,
    )
    return verdict
