"""The smallest campaign: each failpoint and fault once, and the failpoints around the call for each step kind.

`bin/portal faults` runs every failpoint with every step kind, many times.
"""

from __future__ import annotations

import math
import random
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import cycle, islice
from typing import Any

from apps.rollbacks.lease.failpoints import GROUP_FAILPOINTS, RUN_FAILPOINTS
from tests.faults import campaign, provider_faults
from tests.faults.actions import ACTION_WEIGHTS
from tests.faults.actions.database import at_commit
from tests.faults.clients import Clients
from tests.faults.forking import Child
from tests.faults.group_executions import APPROVERS, LANE_SIZE, split_into_lanes
from tests.faults.history import History
from tests.faults.injecting import FAILPOINT_EXIT_CODE, Injector
from tests.faults.rig import ORGANISATIONS, WORKERS, Rig, Slot, running_rig
from tests.faults.snapshots import SnapshotRecorder
from tests.faults.tally import Tally
from tests.faults.viewing import Viewers
from tests.faults.watching import RunState, RunWatcher

# A one-step playbook and its provider for each idempotency class: A (one part), A (several parts), B, C and D.
KINDS = {"hosting": "vercel", "flags-off": "launchdarkly", "page": "pagerduty", "tell": "slack", "raw": "http"}
CALL_FAILPOINTS = ("intent_committed", "before_send", "answered")  # behaviour depends on step kind
OTHER_FAILPOINTS = [failpoint for failpoint in RUN_FAILPOINTS if failpoint not in CALL_FAILPOINTS]
PAIRS = [(failpoint, kind) for failpoint in CALL_FAILPOINTS for kind in KINDS] + list(
    zip(OTHER_FAILPOINTS, cycle(KINDS), strict=False)
)
ACTIONS_PER_RUN = 4
RUNS = -(-len(ACTION_WEIGHTS) // ACTIONS_PER_RUN)  # rounded up
GROUP_SLOTS = (LANE_SIZE - 1) * len(ORGANISATIONS) + 1  # slots alternate between organisations; enough for one lane
END_STATES = frozenset({"succeeded", "failed", "cancelled", "needs_operator"})
SETTLE_SECONDS = 180.0  # two workers take over two dozen runs, possibly on a busy machine
# Also the timeout of each request. The server finishes a proposal that its client has abandoned, so with a shorter
# timeout the retries of a busy machine add load until no request completes in time.
PROPOSAL_TIMEOUT_SECONDS = 150.0
# A health check's timeout keeps running while the faults keep the workers down, and one failed request after it
# rightly fails the run. Every run here must succeed, so the timeout outlasts the campaign on any machine.
CHECK_SECONDS = 3600
VICTIM_BATCH_SIZE = 12  # concurrent failpoint processes
VIEWERS = 2
SEED = 0
SUPERVISE_SECONDS, MAX_ATTEMPTS = 0.3, 40


@dataclass
class Result:
    """The campaign's result. `fired` holds the (failpoint, step kind) pairs that killed a worker."""

    fired: set[tuple[str, str]] = field(default_factory=set)
    ends: dict[tuple[str, str], RunState | None] = field(default_factory=dict)
    action_attempts: dict[str, int] = field(default_factory=dict)
    action_run_states: list[RunState | None] = field(default_factory=list)
    group_failpoints: list[str] = field(default_factory=list)
    crossing_proposal_code: str = ""
    verdict: dict[str, Any] = field(default_factory=dict)
    anomalies: list[str] = field(default_factory=list)


def run() -> Result:
    """Run the whole campaign on one rig and check the evidence once."""
    result = Result()
    slot_count = len(PAIRS) + RUNS + GROUP_SLOTS
    with running_rig(slot_count, throwaway=True, workers=False, check_seconds=CHECK_SECONDS) as rig:
        rig.monitoring = False  # with an incident in every slot, it takes several times the CPU of the runs
        tally = Tally(History(rig.folder / "history" / "faults.jsonl", "campaign"))
        history = History(rig.folder / "history" / "clients.jsonl", "clients")
        clients = Clients(rig.port, history, patience=PROPOSAL_TIMEOUT_SECONDS, call_seconds=PROPOSAL_TIMEOUT_SECONDS)
        witness = rig.folder / "witness"
        with RunWatcher(rig) as watch, SnapshotRecorder(rig, witness), Viewers(rig, witness, VIEWERS, SEED) as viewers:
            members = _start_group_despite_crashes(rig, clients, tally, result)
            _crash_at_each_failpoint(rig, clients, watch, tally, result)
            _inject_each_fault(rig, clients, watch, tally, result)
            _wait_for_end_states(watch, members)
            campaign.wait_for_notices(rig)
            viewers.wait_until_caught_up(SETTLE_SECONDS)
        result.verdict, result.anomalies = campaign.kill_and_judge(rig, tally), tally.anomalies
    return result


def start_run(clients: Clients, rig: Rig, slot: Slot, playbook: str, target: str = "v1.0") -> str:
    """Propose and approve a run and return its ID. Raises AssertionError if the proposal is rejected."""
    people = rig.people[slot.organisation]
    body = {"playbook": playbook, "target": target}
    response = clients.post("propose", people["commander"], f"/incidents/{slot.incident}/rollbacks", body)
    assert response.type == "ok", f"{playbook} in {slot.name}: {response}"
    rollback = str(response.body["id"])
    vote = {"decision": "approve", "plan_hash": response.body["plan_hash"]}
    for role in ("founder", "success"):
        clients.post("approve", people[role], f"/rollbacks/{rollback}/approvals", vote, rollback=rollback)
    return rollback


def _start_group_despite_crashes(rig: Rig, clients: Clients, tally: Tally, result: Result) -> list[str]:
    """Queue a group behind a single run, then crash at each failpoint while starting it. Return its members' IDs."""
    (lane,) = split_into_lanes(rig.slots[-GROUP_SLOTS:])
    people, path = rig.people[lane[0].organisation], f"/incidents/{lane[0].incident}/rollback-groups"
    stages = [
        [{"service": slot.name, "environment": "production", "playbook": "release-off", "target": "v1.1"}]
        for slot in lane
    ]
    single_run = start_run(clients, rig, lane[-1], "tell")
    group = clients.post("propose_group", people["commander"], path, {"stages": stages}).body
    crossing_proposal = clients.post("propose_group", people["commander"], path, {"stages": stages[::-1]})
    result.crossing_proposal_code = crossing_proposal.body["code"]
    vote = {"decision": "approve", "plan_hash": group["plan_hash"]}
    for role in APPROVERS:
        clients.post("approve_group", people[role], f"/rollback-groups/{group['id']}/approvals", vote, **vote)
    _fork_call(rig, "single-run", "advance", rollback=single_run, within=SETTLE_SECONDS / 2).exited.wait(SETTLE_SECONDS)
    for failpoint in GROUP_FAILPOINTS:
        victim = _fork_call(rig, f"victim-{failpoint}", "coordinate", failpoint=failpoint)
        victim.exited.wait(SETTLE_SECONDS)
        if victim.code == FAILPOINT_EXIT_CODE:
            result.group_failpoints.append(failpoint)
            tally.record_fault("F2", failpoint)
    return [member["id"] for stage in group["stages"] for member in stage["members"]]


def _crash_at_each_failpoint(rig: Rig, clients: Clients, watch: RunWatcher, tally: Tally, result: Result) -> None:
    """For each (failpoint, step kind), start a run and a process that dies there; then start the workers."""
    slots_by_pair = dict(zip(PAIRS, rig.slots, strict=False))
    with ThreadPoolExecutor(4) as pool:
        runs = dict(
            zip(PAIRS, pool.map(lambda pair: start_run(clients, rig, slots_by_pair[pair], pair[1]), PAIRS), strict=True)
        )
    provider_faults.inject(
        rig,
        [
            _build_ambiguous_fault(slots_by_pair[failpoint, kind], kind)
            for failpoint, kind in PAIRS
            if failpoint == "reconciled"
        ],
    )
    for batch in batched(runs.items(), VICTIM_BATCH_SIZE):
        victims = {pair: _fork_victim(rig, pair, rollback) for pair, rollback in batch}
        for pair, victim in victims.items():
            victim.exited.wait(SETTLE_SECONDS)
            if victim.code == FAILPOINT_EXIT_CODE:
                result.fired.add(pair)
                tally.record_fault("F2", pair[0], affected=[runs[pair]])
            victim.kill()
    for name in WORKERS:
        rig.start(name)
    result.ends = dict(zip(runs, _wait_for_end_states(watch, runs.values()), strict=True))


def batched(pairs: Iterable[tuple[Any, Any]], size: int) -> Iterator[list[tuple[Any, Any]]]:
    """Yield the pairs in lists of `size`."""
    iterator = iter(pairs)
    while batch := list(islice(iterator, size)):
        yield batch


def _fork_victim(rig: Rig, pair: tuple[str, str], rollback: str) -> Child:
    """Fork a process that advances the run and dies at the failpoint; `pair` is (failpoint, step kind)."""
    name = f"victim-{'-'.join(pair)}"
    return _fork_call(rig, name, "advance", failpoint=pair[0], rollback=rollback, within=SETTLE_SECONDS / 2)


def _fork_call(rig: Rig, name: str, function: str, *, failpoint: str = "", **arguments: Any) -> Child:
    """Fork a process that calls a function of `victim.py`."""
    return rig.zygote.fork(
        "call",
        name,
        env={"FAILPOINT": failpoint},
        function=f"tests.faults.victim:{function}",
        arguments=arguments,
        result=str(rig.folder / f"{name}.json"),
        database=rig.databases.get_proxied_url(rig.links.port["worker-1-pg"]),
    )


def _build_ambiguous_fault(slot: Slot, kind: str) -> dict[str, Any]:
    """Return a provider fault that forces the attempt to be reconciled."""
    slug = KINDS[kind]
    mark = provider_faults.MARKS.get(slug, "{slot}").replace("{slot}", slot.name)
    return {"kind": "reset_after", "slug": slug, "mark": mark}


def _wait_for_end_states(watch: RunWatcher, runs: Iterable[str]) -> list[RunState | None]:
    """Wait for all runs concurrently and return their last observed states."""
    keys = list(runs)
    with ThreadPoolExecutor(len(keys)) as pool:
        return list(
            pool.map(lambda key: watch.wait(key, SETTLE_SECONDS, until=lambda status: status.state in END_STATES), keys)
        )


def _inject_each_fault(rig: Rig, clients: Clients, watch: RunWatcher, tally: Tally, result: Result) -> None:
    """Start runs successively while each fault action is injected once, some overlapping."""
    free_slots = rig.slots[len(PAIRS) :]
    injector = Injector(rig, watch, tally, random.Random(SEED), per_second=0.0)
    injector.failpoint_chance = 0.0
    # The faults can keep the portal down for as long as they last, so the retry timeout starts when they are healed.
    retry_seconds = clients.patience
    clients = Clients(clients.port, clients.history, patience=math.inf, call_seconds=clients.call_seconds)
    with ThreadPoolExecutor(len(ACTION_WEIGHTS)) as pool, ExitStack() as cleanup:
        cleanup.callback(clients.giving_up.set)
        runs: list[Future[str]] = []
        result.action_attempts = _apply_each_action(
            injector,
            tally,
            lambda: runs.append(pool.submit(start_run, clients, rig, free_slots[len(runs)], "release-off", "v1.1")),
        )
        injector.heal_all()
        deadline = time.monotonic() + retry_seconds
        while not all(future.done() for future in runs):
            if time.monotonic() > deadline:
                clients.giving_up.set()
            injector.tick(quiet=True)
            time.sleep(campaign.TICK_SECONDS)
    keys = [future.result() for future in runs]
    result.action_run_states = _wait_for_end_states(watch, keys)


def _apply_each_action(injector: Injector, tally: Tally, start_next_run: Callable[[], None]) -> dict[str, int]:
    """Retry each action until it takes effect; return the number of attempts per action.

    Every fourth action starts a run. An action whose target is already faulted moves to the back of the queue.
    """
    waiting, tries = deque(ACTION_WEIGHTS), Counter[str]()
    while waiting:
        action = waiting.popleft()
        if not tries[action.__name__] and len(tries) % ACTIONS_PER_RUN == 0:
            start_next_run()
        tries[action.__name__] += 1
        before = tally.injected + injector.active_fault_count
        action(injector)
        deadline = time.monotonic() + SUPERVISE_SECONDS
        while time.monotonic() < deadline:
            injector.tick(quiet=True)
            time.sleep(campaign.TICK_SECONDS)
        # No new fault means that the action had no effect. `at_commit` only arms a fault, so it is not retried.
        if tally.injected + injector.active_fault_count <= before and action is not at_commit:
            if tries[action.__name__] == MAX_ATTEMPTS:
                return {**tries, action.__name__: 0}
            waiting.append(action)
    return dict(tries)
