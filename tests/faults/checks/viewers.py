"""Stream viewers receive every event exactly once and in order, across reconnections."""

from __future__ import annotations

from collections.abc import Iterator

from tests.faults.evidence import Evidence, Frame, ViewerSession, Violation

MAX_LISTED = 5  # sequence numbers per message


def v11_viewers_receive_every_event(evidence: Evidence) -> Iterator[Violation]:
    """V11: sequence numbers increase, a full fragment equals the page, and viewers end at the database state."""
    yield from _check_fragments(evidence)
    for session in evidence.viewings:
        yield from _check_order(session)
        yield from _check_completeness(evidence, session)
    for rollback_id, numbers in evidence.log_lines.items():
        if list(numbers) != list(range(1, len(numbers) + 1)):
            yield Violation("V11", rollback_id, "The log line numbers have a gap or a duplicate.")


def _check_fragments(evidence: Evidence) -> Iterator[Violation]:
    """Check that frames arrive in order, full fragments match the page, and the last frame shows the run's state."""
    last_ids: dict[tuple[str, int], int] = {}
    last_frames: dict[tuple[str, str], Frame] = {}
    for frame in evidence.frames:
        previous_seq = last_ids.get((frame.viewer, frame.connection))
        if previous_seq is not None and frame.id <= previous_seq:
            yield Violation("V11", frame.viewer, f"Frame {frame.id} arrived after frame {previous_seq}.")
        last_ids[(frame.viewer, frame.connection)] = frame.id
        if frame.full and frame.page and frame.full != frame.page:
            yield Violation("V11", frame.viewer, f"The fragment in frame {frame.id} differs from the page.")
        if frame.rollback:
            last_frames[(frame.viewer, frame.rollback)] = frame
    for (viewer, rollback_id), frame in last_frames.items():
        rollback = evidence.rollbacks.get(rollback_id)
        if rollback and frame.state != rollback.state:
            yield Violation(
                "V11", viewer, f"The last frame shows {frame.state}, but {rollback_id} is {rollback.state}."
            )


def _check_order(session: ViewerSession) -> Iterator[Violation]:
    """Check that a viewer resuming after a disconnect receives no duplicate or reordered event."""
    previous_seq = 0
    for received in session.received_events:
        if received.seq <= previous_seq:
            message = f"Event {received.seq} arrived after event {previous_seq} on connection {received.connection}."
            yield Violation("V11", session.viewer, message)
        previous_seq = max(previous_seq, received.seq)


def _check_completeness(evidence: Evidence, session: ViewerSession) -> Iterator[Violation]:
    """Check that each received event is in the audit log and that no due event was missed."""
    events_by_seq = {event.seq: event for event in evidence.events if event.incident == session.incident}
    for received in session.received_events:
        event = events_by_seq.get(received.seq)
        if event is None or (event.kind, event.subject) != (received.kind, received.subject):
            message = f"Received {received.kind} as event {received.seq}, but the audit log has {event and event.kind}."
            yield Violation("V11", session.viewer, message)
    received_seqs = {received.seq for received in session.received_events}
    due = session.left_at - evidence.limits.shown_seconds
    last_seq = max(received_seqs, default=0)
    # An event is missing if a later one arrived, or if it committed well before the viewer left.
    missing = sorted(
        number or 0
        for number, event in events_by_seq.items()
        if number not in received_seqs and ((number or 0) < last_seq or event.committed_at < due)
    )
    if missing:
        listed_seqs = ", ".join(map(str, missing[:MAX_LISTED]))
        message = f"{len(missing)} events were never received: {listed_seqs}{' …' if missing[MAX_LISTED:] else ''}."
        yield Violation("V11", session.viewer, message)
