"""What a rollback leaves behind: the stream, the audit log, the rollback log, updates and checklists."""

from __future__ import annotations

import csv
import hashlib
import io
import json
import re
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from threading import Event, Thread
from typing import Any

from tests.acceptance.instance import ROOT, PortalInstance
from tests.acceptance.world import World
from tests.support.waiting import wait_until

ROLLBACK_LOG_COLUMNS = [
    "date",
    "environment",
    "reason",
    "method",
    "duration",
    "data_loss",
    "deployed_by",
    "approved_by",
    "request_reason",
]


def test_stream_delivers_each_event_once_and_sends_heartbeats(world: World) -> None:
    frames: list[dict[str, str]] = []
    connected = Event()

    def listen() -> None:
        """Collect frames until the first heartbeat ("hb") after the rollback has succeeded."""
        for event in world.people.founder.stream(f"/incidents/{world.incident}/stream"):
            frames.append(event)
            connected.set()
            if event.get("event") == "hb" and any(
                "rollback.succeeded" in earlier_frame.get("data", "") for earlier_frame in frames
            ):
                return

    listener = Thread(target=listen)
    listener.start()
    assert connected.wait(60), "The stream sent no events."
    world.people.commander.wait_for_rollback(world.start("only-flags"))
    listener.join(90)
    event_frames = [event for event in frames if "id" in event]
    timeline = world.people.founder.get_timeline(world.incident)
    assert [json.loads(event["data"]) for event in event_frames] == timeline[: len(event_frames)]
    assert [event["id"] for event in event_frames] == [
        str(timeline_event["seq"]) for timeline_event in timeline[: len(event_frames)]
    ]
    assert "rollback.succeeded" in {json.loads(event["data"])["kind"] for event in event_frames}
    heartbeats = [event for event in frames if event.get("event") == "hb"]
    assert heartbeats
    assert all(event == {"event": "hb", "data": "{}"} for event in heartbeats)


def test_stream_resumes_after_last_event_id(finished_rollback: tuple[World, Any]) -> None:
    world, _ = finished_rollback
    sequence_numbers = [timeline_event["seq"] for timeline_event in world.people.founder.get_timeline(world.incident)]
    middle = len(sequence_numbers) // 2
    received_ids = list[int]()
    for event in world.people.founder.stream(
        f"/incidents/{world.incident}/stream", last_event_id=str(sequence_numbers[middle])
    ):
        if "id" in event:
            received_ids.append(int(event["id"]))
        # Stop once the last event has arrived.
        if received_ids[-1:] == sequence_numbers[-1:]:
            break
    assert received_ids == sequence_numbers[middle + 1 :]


def test_stakeholder_does_not_receive_internal_updates(finished_rollback: tuple[World, Any]) -> None:
    world, people = finished_rollback[0], finished_rollback[0].people
    last_seq, internal_note = (
        people.stakeholder.get_timeline(world.incident)[-1]["seq"],
        "The database password is wrong",
    )
    people.commander.post(
        f"/incidents/{world.incident}/updates", {"audience": "internal", "text": internal_note}
    ).expect_status(201)
    stakeholder_update = {
        "audience": "stakeholder",
        "text": "We go back to the version of this morning",
        "next_update_minutes": 15,
    }
    people.commander.post(f"/incidents/{world.incident}/updates", stakeholder_update).expect_status(201)
    timeline_json = json.dumps(people.stakeholder.get_timeline(world.incident))
    assert stakeholder_update["text"] in timeline_json
    assert internal_note not in timeline_json
    assert internal_note in json.dumps(people.founder.get_timeline(world.incident))
    # The stream applies the same filter as the timeline.
    received = []
    for event in people.stakeholder.stream(f"/incidents/{world.incident}/stream", last_event_id=str(last_seq)):
        received.append(event.get("data", ""))
        if stakeholder_update["text"] in received[-1]:
            break
    assert stakeholder_update["text"] in received[-1]
    assert internal_note not in str(received)
    # Invalid updates are rejected.
    for invalid_body in (
        {"audience": "everybody", "text": "x"},
        {"audience": "public"},
        {"audience": "public", "text": ""},
    ):
        people.commander.post(f"/incidents/{world.incident}/updates", invalid_body).expect_problem(422)


def test_audit_log_hash_chain_can_be_recomputed(finished_rollback: tuple[World, Any]) -> None:
    """Follows the recipe that openapi.json documents for `GET /audit`."""
    events = finished_rollback[0].people.commander.get("/audit", limit=200).expect_status(200)["items"]
    assert [event["seq"] for event in events] == list(range(1, len(events) + 1))
    previous_hash = events[0]["previous_hash"]
    for event in events:
        recorded_at = datetime.fromisoformat(event["recorded_at"])
        since_epoch = recorded_at - datetime(1970, 1, 1, tzinfo=UTC)
        microseconds = (since_epoch.days * 86400 + since_epoch.seconds) * 1_000_000 + since_epoch.microseconds
        parts = (
            bytes.fromhex(previous_hash),
            event["seq"].to_bytes(8, "big"),
            hashlib.sha256(event["body"].encode()).digest(),
            event["actor"].encode(),
            microseconds.to_bytes(8, "big"),
        )
        assert event["previous_hash"] == previous_hash
        previous_hash = hashlib.sha256(b"".join(parts)).hexdigest()
        assert event["hash"] == previous_hash, event
        body = json.loads(event["body"])
        assert body["text"] == event["text"]
        assert body["kind"] == event["kind"]
        assert body["details"] == event["details"]


def test_finished_run_is_anchored_and_verifiable_offline(
    portal: PortalInstance, finished_rollback: tuple[World, Any], tmp_path: Path
) -> None:
    world, _ = finished_rollback
    timeline = world.people.founder.get_timeline(world.incident)
    succeeded_seq = max(event["seq"] for event in timeline if event["kind"] == "rollback.succeeded")
    anchor_file = portal.data_dir / "anchors" / "record.jsonl"
    wait_until(
        lambda: any(json.loads(line)["seq"] >= succeeded_seq for line in anchor_file.read_text().splitlines()),
        timeout=120,
        interval=0.05,
    )
    export_file = tmp_path / "record.jsonl"
    _, _, public_key = portal.run_commands(
        ("audit", "verify"), ("audit", "export", "--output", str(export_file)), ("audit", "key")
    )
    # -I and -S isolate the script from installed packages: it must need only the standard library.
    script = [sys.executable, "-I", "-S", ROOT / "bin" / "verify-audit-log"]
    arguments = [export_file, "--anchors", anchor_file, "--public-key", public_key.strip(), "--all"]
    output = subprocess.run([*script, *arguments], capture_output=True, text=True, check=True, timeout=600).stdout
    assert output.startswith("OK "), output
    assert re.search(r"[1-9]\d* anchors? verified", output), output


def test_every_approval_and_step_is_in_the_audit_log(finished_rollback: tuple[World, Any]) -> None:
    world, rollback = finished_rollback
    timeline = world.people.commander.get_timeline(world.incident)
    kinds = [event["kind"] for event in timeline]
    # "question.approved" is one approver's approval; the playbook requires two.
    assert kinds.count("question.approved") == 2
    assert kinds.count("rollback.proposed") == kinds.count("rollback.succeeded") == 1
    assert kinds.count("rollback.step_succeeded") == len(rollback["steps"])


def test_rollback_log_has_documented_columns(finished_rollback: tuple[World, Any]) -> None:
    world, _ = finished_rollback
    rows = world.people.commander.list_all("/rollback-log", format="json")
    assert all(list(row) == ROLLBACK_LOG_COLUMNS for row in rows)
    own_row = next(row for row in rows if world.slug in row["environment"])
    assert own_row["reason"] == "Share links fail"
    assert int(own_row["duration"]) >= 0
    assert {"Founder", "Client Success Lead"} == set(own_row["approved_by"].split(", "))
    response = world.people.commander.get("/rollback-log", format="csv")
    response.expect_status(200)
    assert response.headers["content-type"].startswith("text/csv")
    csv_rows = list(csv.DictReader(io.StringIO(response.raw.decode())))
    assert list(csv_rows[0]) == ROLLBACK_LOG_COLUMNS
    assert any(world.slug in row["environment"] for row in csv_rows)
    world.people.commander.get("/rollback-log", format="pdf").expect_problem(422)


def test_several_people_can_check_off_checklist_items(finished_rollback: tuple[World, Any]) -> None:
    world, people = finished_rollback[0], finished_rollback[0].people
    (checklist,) = people.commander.list_all(f"/incidents/{world.incident}/checklists")
    first_item, second_item = checklist["items"]
    path = f"/checklist-items/{first_item['id']}/completions"
    people.success_lead.post(
        path, {"result": "done", "note": "All nine", "evidence": "https://example.com"}
    ).expect_status(201)
    people.founder.post(
        f"/checklist-items/{second_item['id']}/completions", {"result": "not_applicable", "note": "None"}
    ).expect_status(201)
    people.founder.post(path, {"result": "perhaps"}).expect_problem(422)
    people.stakeholder.post(path, {"result": "done"}).expect_problem(403)
    (completed_checklist,) = people.commander.list_all(f"/incidents/{world.incident}/checklists")
    assert [item["state"] for item in completed_checklist["items"]] == ["done", "not_applicable"]
    # The result "undone" reopens the item.
    people.founder.post(path, {"result": "undone"}).expect_status(201)
    (reopened_checklist,) = people.commander.list_all(f"/incidents/{world.incident}/checklists")
    assert reopened_checklist["items"][0]["state"] not in {"done", "not_applicable"}
