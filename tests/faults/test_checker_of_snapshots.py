"""Checks of evidence recorded outside the database: anchors, run snapshots and viewer sessions."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
from django.conf import settings

from tests.faults.checker import find_violations
from tests.faults.checks.audit_log import ANCHOR_FILE_NAME
from tests.faults.clocks import PRODUCTION_TIMINGS
from tests.faults.evidence import Anchor, Evidence, Limits, ReceivedEvent, RunSnapshot, ViewerSession
from tests.faults.evidence_files import read_run_snapshots, read_viewer_sessions
from tests.faults.mutations import Mutation, add_entries, add_events, change_evidence, compose
from tests.faults.restoring import RestoreResult, find_problems
from tests.faults.samples import EVENT_SPECS, ORGANISATION, RUN, T, build_attempt, build_entry, build_valid_evidence

INCIDENT = "incident-1"
# The valid run's events, as received over two connections.
ALL_EVENTS = tuple(
    ReceivedEvent(1 + (seq > 4), seq, kind, RUN) for seq, (_, kind, _) in enumerate(EVENT_SPECS, start=1)
)
OTHER_END = replace(ALL_EVENTS[-1], kind="rollback.failed")
OTHER_SERVED = {"vercel": {"projects": {"prj": {"aliases": {"www": {"deployment": "dpl_new"}}}}}}


def add_viewer(*received_events: ReceivedEvent, left_after: float = 90.0) -> Mutation:
    """Add a viewer of the run's incident that disconnects `left_after` seconds after the start."""
    return lambda evidence: replace(
        evidence,
        events=[replace(event, incident=INCIDENT) for event in evidence.events],
        viewings=[ViewerSession("viewer", INCIDENT, T + left_after, received_events)],
    )


def add_snapshots(*states: str) -> Mutation:
    """Add snapshots of the run in these states, one second apart, all with fence 1 and schema epoch 2."""
    return change_evidence(
        sightings=[RunSnapshot(RUN, state, 1, 2, 2, T + number) for number, state in enumerate(states)]
    )


def add_lease_takeover(code: int, database_epoch: int, *, new_lease: bool = True) -> Mutation:
    """Add a lease by code of epoch `code` after the database was seen at epoch `database_epoch`."""
    # RunSnapshot(run, state, fence, code epoch, database epoch, time); a higher fence means a new lease.
    after = RunSnapshot(RUN, "running", 2 if new_lease else 1, code, database_epoch, T + 2)
    return change_evidence(sightings=[RunSnapshot(RUN, "running", 1, 2, database_epoch, T + 1), after])


def add_anchors(*numbers: int, file: str = ANCHOR_FILE_NAME) -> Mutation:
    """Anchor these audit events, in this order."""
    return lambda evidence: replace(
        evidence,
        anchors=[Anchor(ORGANISATION, seq, evidence.events[seq - 1].hash.hex(), file) for seq in numbers],
    )


def add_drift_in_later_run(evidence: Evidence) -> Evidence:
    """Move production externally during a second run that is cancelled before sending anything."""
    run = evidence.rollbacks[RUN]
    later = replace(run, id="later", state="cancelled", approved_at=None, proposed_at=T + 60, finished_at=T + 61)
    rollbacks = {**evidence.rollbacks, "later": later}
    return replace(evidence, rollbacks=rollbacks, states=OTHER_SERVED, moved=frozenset({"later"}))


def add_resend(evidence: Evidence) -> Evidence:
    """Reconcile the first request as not applied, so that production is moved a second time."""
    attempts = {
        "attempt-2": build_attempt(2, 13, 8, state="reconciled_not_applied"),
        "attempt-3": build_attempt(2, 13.5, 10, id="attempt-3", number=2),
    }
    extra_events = [
        (13.35, "rollback.attempt_ended", {"position": 2}),
        (13.51, "rollback.attempt_intended", {"position": 2}),
        (13.8, "rollback.attempt_ended", {"position": 2}),
    ]
    evidence = replace(evidence, attempts={**evidence.attempts, **attempts})
    return add_events(*extra_events)(add_entries(build_entry(4, "attempt-3", 13.6))(evidence))


VIOLATING_CASES: list[tuple[str, str, Mutation]] = [
    ("V7", "run left a final state", add_snapshots("running", "succeeded", "running", "succeeded")),
    ("V7", "run ended in a different state", add_snapshots("running", "cancelled")),
    (
        "V7",
        "run missing from the database",
        change_evidence(sightings=[RunSnapshot("rollback-9", "running", 1, 2, 2, T)]),
    ),
    ("V10", "audit log head moved backwards", add_anchors(7, 5, file="heads.jsonl")),
    ("V10", "entry anchored twice", add_anchors(5, 5)),
    ("V10", "forked audit log", change_evidence(anchors=[Anchor(ORGANISATION, 5, "ab" * 32, "heads.jsonl")])),
    ("V10", "no anchor for a minute", compose(add_anchors(7), change_evidence(limits=Limits(anchor_seconds=60)))),
    ("V10", "no anchor at all", change_evidence(limits=Limits(anchor_seconds=60))),
    (
        "V10",
        "head snapshots do not count as anchors",
        compose(add_anchors(len(EVENT_SPECS), file="heads.jsonl"), change_evidence(limits=Limits(anchor_seconds=60))),
    ),
    ("V11", "event repeated after reconnecting", add_viewer(*ALL_EVENTS[:5], *ALL_EVENTS[4:])),
    ("V11", "events out of order", add_viewer(ALL_EVENTS[1], ALL_EVENTS[0], *ALL_EVENTS[2:])),
    ("V11", "event skipped after reconnecting", add_viewer(*ALL_EVENTS[:4], *ALL_EVENTS[5:])),
    ("V11", "last event never received", add_viewer(*ALL_EVENTS[:-1])),
    ("V11", "no events received", add_viewer()),
    (
        "V11",
        "event not in the audit log",
        add_viewer(*ALL_EVENTS, ReceivedEvent(2, 99, "rollback.failed", RUN)),
    ),
    ("V11", "event differs from the audit log", add_viewer(*ALL_EVENTS[:-1], OTHER_END)),
    ("V16", "old code after a migration", add_lease_takeover(2, 3)),
]

VALID_CASES: list[tuple[str, Mutation]] = [
    ("normal state progression", add_snapshots("awaiting_approval", "queued", "running", "succeeded")),
    ("increasing anchors", add_anchors(2, 5, 9)),
    ("last entry anchored", compose(add_anchors(9), change_evidence(limits=Limits(anchor_seconds=60)))),
    ("anchor not yet due", compose(add_anchors(8), change_evidence(limits=Limits(anchor_seconds=86.5)))),
    (
        "anchor delayed by a fault",
        compose(add_anchors(2), change_evidence(healed_at=T + 90, limits=Limits(anchor_seconds=60))),
    ),
    ("viewer with two connections", add_viewer(*ALL_EVENTS)),
    ("viewer left early", add_viewer(*ALL_EVENTS[:2], left_after=12.0)),
    ("new code after a migration", add_lease_takeover(3, 3)),
    ("old code keeps its existing lease", add_lease_takeover(2, 3, new_lease=False)),
    ("external production change", change_evidence(states=OTHER_SERVED, moved=frozenset({RUN}))),
    ("external change during a later run that sent nothing", add_drift_in_later_run),
    (
        "external revert before reconciliation",
        compose(add_resend, change_evidence(moved=frozenset({RUN}))),
    ),
]


# Each case is (check ID, description, mutation); the description is only used in the test ID.
@pytest.mark.parametrize(
    ("check", "mutation"), [case[::2] for case in VIOLATING_CASES], ids=[f"{c}: {n}" for c, n, _ in VIOLATING_CASES]
)
def test_violation_is_detected(check: str, mutation: Mutation) -> None:
    reported = find_violations(mutation(build_valid_evidence()))
    assert {violation.check for violation in reported} == {check}, reported


@pytest.mark.parametrize("mutation", [mutation for _, mutation in VALID_CASES], ids=[name for name, _ in VALID_CASES])
def test_valid_history_has_no_violations(mutation: Mutation) -> None:
    assert find_violations(mutation(build_valid_evidence())) == []


def test_production_timings_match_settings() -> None:
    assert {name: getattr(settings, name) for name in PRODUCTION_TIMINGS} == PRODUCTION_TIMINGS


def test_evidence_files_are_read_and_truncated_lines_skipped(tmp_path: Path) -> None:
    context = {"viewer": "v", "incident": INCIDENT, "connection": 1}
    # The viewer received one event and then disconnected at time 5.0. Both files end in a partial line.
    lines = [context | {"seq": 1, "kind": "a", "subject": "s"}, context | {"left": 5.0}]
    viewers, runs = tmp_path / "viewers.jsonl", tmp_path / "runs.jsonl"
    viewers.write_text("\n".join(map(json.dumps, lines)) + '\n{"viewer')
    runs.write_text(
        '{"rollback": "r", "state": "queued", "fence": 0, "code": 0, "database_epoch": 2, "at": 1.0}\n{"rol'
    )
    assert list(read_viewer_sessions(viewers)) == [ViewerSession("v", INCIDENT, 5.0, (ReceivedEvent(1, 1, "a", "s"),))]
    assert list(read_run_snapshots(runs)) == [RunSnapshot("r", "queued", 0, 0, 2, 1.0)]


def test_send_limit_is_longer_only_with_production_timings() -> None:
    limits = Limits(send_seconds=2, production_from=T, production_send_seconds=21)
    assert (limits.get_send_limit(T - 1), limits.get_send_limit(T + 1)) == (2, 21)


@pytest.mark.parametrize(
    ("restore", "expected_prefixes"),
    [
        (RestoreResult("succeeded", before=1, after=0, open_environments=0), []),
        (RestoreResult("succeeded", before=1, after=1, open_environments=0), ["1 requests were sent after"]),
        (
            RestoreResult("succeeded", before=1, after=0, open_environments=3),
            ["3 environments have no rollback freeze"],
        ),
        (RestoreResult("failed", before=0, after=0, open_environments=0), ["The restore was not tested"]),
    ],
)
def test_restore_that_resends_or_stays_unfrozen_is_detected(
    restore: RestoreResult, expected_prefixes: list[str]
) -> None:
    reported = list(find_problems(restore))
    assert len(reported) == len(expected_prefixes)
    assert all(message.startswith(prefix) for message, prefix in zip(reported, expected_prefixes, strict=True))


def test_evidence_without_snapshots_is_valid() -> None:
    assert find_violations(replace(build_valid_evidence(), viewings=(), sightings=(), anchors=())) == []
    assert Evidence(collected_at=T).sightings_of == {}


def test_second_move_without_external_revert_is_a_violation() -> None:
    """The effect happened twice (V1), and the first is recorded as not applied (V10)."""
    assert {violation.check for violation in find_violations(add_resend(build_valid_evidence()))} == {"V1", "V10"}
