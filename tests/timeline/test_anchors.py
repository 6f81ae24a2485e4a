"""Anchors are written outside the database every minute and when a run ends, once and in order, and verified."""

from __future__ import annotations

import fcntl
import json
import logging
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import connections

from apps.accounts.models import Organisation
from apps.timeline.anchors import lines as anchors
from apps.timeline.anchors import signatures, writer
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit import daily_check
from apps.timeline.models import ChainHead
from tests.accounts.factories import OrganisationFactory
from tests.timeline import forging

pytestmark = pytest.mark.core


@pytest.fixture
def no_anchor_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove the minimum interval between anchors."""
    monkeypatch.setattr(writer, "ANCHOR_INTERVAL_SECONDS", 0)


@pytest.fixture
def anchor_file(settings: Any) -> Path:
    return settings.ANCHOR_FILE


def read_anchors(anchor_file: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in anchor_file.read_text().splitlines()]


def get_verify_error() -> str:
    """Run `audit verify`, which must fail, and return its error message."""
    with pytest.raises(CommandError) as exc_info:
        call_command("audit", "verify")
    return str(exc_info.value)


# --- writing ---------------------------------------------------------------------------------------------------------


def test_anchor_records_chain_head_and_is_signed(audited_org: Organisation, anchor_file: Path) -> None:
    assert write_due_anchors() == 1
    (line,) = read_anchors(anchor_file)
    head = ChainHead.objects.get(organisation=audited_org)
    assert (line["organisation"], line["slug"]) == (str(audited_org.pk), audited_org.slug)
    assert (line["seq"], line["hash"]) == (head.seq, bytes(head.hash).hex())
    assert line["previous"] is None
    anchor_log = anchors.read_anchors(anchor_file, signatures.load_keys())
    assert anchor_log.errors == []
    assert writer.matches_chain(anchor_log.by_organisation[str(audited_org.pk)][0])


def test_anchors_are_a_minute_apart_and_skipped_for_unchanged_chain(
    audited_org: Organisation, anchor_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert write_due_anchors() == 1
    forging.record_events(audited_org, 1)
    assert write_due_anchors() == 0
    monkeypatch.setattr(writer, "ANCHOR_INTERVAL_SECONDS", 0)
    assert write_due_anchors() == 1
    assert write_due_anchors() == 0
    first_line, second_line = anchor_file.read_bytes().splitlines()
    assert json.loads(second_line)["previous"] == anchors.parse_anchor(first_line).digest
    assert anchors.read_anchors(anchor_file, signatures.load_keys()).errors == []


def test_end_of_run_is_anchored_immediately(audited_org: Organisation) -> None:
    assert write_due_anchors() == 1
    forging.record_events(audited_org, 1)
    # The argument lists the event kinds that are anchored at once; only the second matches the new event.
    assert write_due_anchors({"test.something_else"}) == 0
    assert write_due_anchors({forging.get_noted_kind().name}) == 1


def test_concurrent_workers_write_each_anchor_once_and_in_order(
    audited_org: Organisation, anchor_file: Path, no_anchor_delay: None
) -> None:
    def work(number: int) -> int:
        """Write any due anchors and return how many; every third call first records a new event."""
        try:
            if number % 3 == 0:
                forging.record_events(audited_org, 1, f"race {number}")
            return write_due_anchors()
        finally:
            connections.close_all()

    with ThreadPoolExecutor(8) as pool:
        anchor_count = sum(pool.map(work, range(48)))
    anchor_count += write_due_anchors()
    anchor_log = anchors.read_anchors(anchor_file, signatures.load_keys())
    assert anchor_log.errors == []
    assert anchor_log.line_count == anchor_count > 1
    assert (
        anchor_log.by_organisation[str(audited_org.pk)][-1].seq == ChainHead.objects.get(organisation=audited_org).seq
    )
    call_command("audit", "verify")


def test_restarted_worker_continues_from_end_of_file(
    audited_org: Organisation, anchor_file: Path, no_anchor_delay: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_due_anchors()
    forging.record_events(audited_org, 1)
    # Clearing the in-memory index simulates a restart.
    monkeypatch.setattr(writer, "_index_cache", {})
    assert write_due_anchors() == 1
    assert anchors.read_anchors(anchor_file, signatures.load_keys()).errors == []


def test_partially_written_line_is_discarded(
    audited_org: Organisation, anchor_file: Path, no_anchor_delay: None
) -> None:
    write_due_anchors()
    with anchor_file.open("ab") as open_file:
        open_file.write(b'{"at":"2026')
    forging.record_events(audited_org, 1)
    assert write_due_anchors() == 1
    assert len(read_anchors(anchor_file)) == 2
    assert anchors.read_anchors(anchor_file, signatures.load_keys()).errors == []


def test_held_file_lock_does_not_block_other_workers(
    audited_org: Organisation, anchor_file: Path, no_anchor_delay: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(anchors, "LOCK_TIMEOUT_SECONDS", 0.1)
    write_due_anchors()
    forging.record_events(audited_org, 1)
    with anchor_file.open("rb") as locked_file:
        fcntl.flock(locked_file, fcntl.LOCK_EX)
        assert write_due_anchors() == 0
        call_command("audit", "verify")
    assert write_due_anchors() == 1


def test_unwritable_anchor_file_is_logged_and_retried(
    audited_org: Organisation, settings: Any, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    settings.ANCHOR_FILE = tmp_path / "not mounted" / "record.jsonl"
    with caplog.at_level(logging.ERROR, "apps.timeline"):
        assert write_due_anchors() == 0
    assert isinstance(caplog.records[-1].exc_info[1], OSError)
    settings.ANCHOR_FILE.parent.mkdir()
    assert write_due_anchors() == 1


# --- keys ------------------------------------------------------------------------------------------------------------


def test_signing_key_is_created_once_with_owner_only_mode(settings: Any) -> None:
    with ThreadPoolExecutor(8) as pool:
        names = set(pool.map(lambda _: signatures.get_active_key().name, range(24)))
    assert len(names) == 1
    assert os.stat(settings.ANCHOR_KEY_FILE).st_mode & 0o777 == 0o600
    assert [entry.name for entry in settings.ANCHOR_KEY_FILE.parent.glob("anchor-key*")] == ["anchor-key"]


def test_rotated_key_signs_and_old_key_still_verifies(
    audited_org: Organisation, settings: Any, no_anchor_delay: None
) -> None:
    write_due_anchors()
    old_key = settings.ANCHOR_KEY_FILE.read_text().strip()
    # The first key signs, and the others only verify.
    settings.ANCHOR_KEYS = ["bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmU=", old_key]
    forging.record_events(audited_org, 1)
    assert write_due_anchors() == 1
    call_command("audit", "verify")
    settings.ANCHOR_KEYS = settings.ANCHOR_KEYS[:1]
    assert "signed with an unknown key" in get_verify_error()


def test_invalid_key_is_reported(audited_org: Organisation, settings: Any, caplog: pytest.LogCaptureFixture) -> None:
    settings.ANCHOR_KEYS = ["not a key"]
    assert write_due_anchors() == 0
    assert "ANCHOR_KEYS" in caplog.text
    assert "Invalid anchor signing key" in get_verify_error()


# --- verification against the audit log ---


def test_fully_rewritten_chain_is_detected_by_anchor(audited_org: Organisation, no_anchor_delay: None) -> None:
    write_due_anchors()
    anchored_seq = forging.get_latest_event(audited_org).seq
    assert anchored_seq
    forging.record_events(audited_org, 5)
    write_due_anchors()
    forging.record_events(audited_org, 5)
    forging.rewrite(audited_org, anchored_seq + 2, "nothing happened")
    error_text = get_verify_error()
    # The rewritten chain is self-consistent, so the mismatch shows up at the second anchor.
    assert f"at entry {anchored_seq + 5}. The entry does not match the anchor" in error_text
    assert f"modified after entry {anchored_seq}." in error_text
    assert "line 2 of the anchor file" in error_text


def test_rewritten_chain_is_undetected_without_anchor(audited_org: Organisation) -> None:
    forging.rewrite(audited_org, 3, "nothing happened")
    call_command("audit", "verify")


def test_truncated_log_is_detected_by_anchor(audited_org: Organisation) -> None:
    write_due_anchors()
    forging.truncate_after(audited_org, 6)
    error_text = get_verify_error()
    assert "at entry 7. The latest entries are missing" in error_text
    assert "line 1 of the anchor file" in error_text


def test_anchoring_logs_one_error_when_chain_has_diverged(
    audited_org: Organisation, no_anchor_delay: None, caplog: pytest.LogCaptureFixture
) -> None:
    write_due_anchors()
    forging.rewrite(audited_org, 3, "nothing happened")
    forging.record_events(audited_org, 1)
    with caplog.at_level(logging.ERROR, "apps.timeline"):
        assert write_due_anchors() == 1
        assert write_due_anchors() == 0
    assert caplog.text.count("modified or restored from an older backup") == 1


def test_missing_anchored_organisation_is_reported(audited_org: Organisation, anchor_file: Path) -> None:
    missing_org = OrganisationFactory.build()
    key = signatures.get_active_key()
    anchor = {
        "organisation": str(missing_org.pk),
        "slug": missing_org.slug,
        "seq": 1,
        "hash": "00" * 32,
        "at": "2026-11-20T12:00:00Z",
        "previous": None,
    }
    anchor_file.parent.mkdir()
    anchor_file.write_bytes(anchors.build_signed_line(anchor, key) + b"\n")
    assert str(missing_org.pk) in get_verify_error()


def _tamper_with_second_line(lines: list[str]) -> list[str]:
    """Change the slug in the second anchor without signing it again."""
    forged_line = lines[1].replace('"slug":"', '"slug":"x')
    return [lines[0], forged_line, *lines[2:]]


ATTACKS: dict[str, tuple[Callable[[list[str]], list[str]], str]] = {
    "changed": (_tamper_with_second_line, "Line 2 .* has an invalid signature"),
    "removed": (lambda lines: [lines[0], *lines[2:]], "Line 2 .* does not link to the previous anchor"),
    "reordered": (lambda lines: [lines[1], lines[0], *lines[2:]], "Line 1 .* does not link to the previous anchor"),
    "unreadable": (lambda lines: [lines[0], "{", *lines[2:]], "Line 2 .* is not a valid anchor"),
    "duplicated": (lambda lines: [*lines, lines[-1]], "Line 5 .* does not link to the previous anchor"),
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_tampered_anchor_line_is_reported(
    audited_org: Organisation, anchor_file: Path, no_anchor_delay: None, attack: str
) -> None:
    for _ in range(4):
        forging.record_events(audited_org, 1)
        write_due_anchors()
    call_command("audit", "verify")
    tamper, error_pattern = ATTACKS[attack]
    anchor_file.write_text("".join(line + "\n" for line in tamper(anchor_file.read_text().splitlines())))
    with pytest.raises(CommandError, match=error_pattern):
        call_command("audit", "verify")


# --- daily check ---


def test_audit_log_is_verified_once_a_day_and_result_is_stored(audited_org: Organisation) -> None:
    write_due_anchors()
    report = daily_check.run_if_due()
    assert report
    assert report.faults == []
    assert report.records >= 10
    assert daily_check.run_if_due() is None
    assert daily_check.load_latest_report() == report


def test_daily_check_reports_tampering(audited_org: Organisation, caplog: pytest.LogCaptureFixture) -> None:
    write_due_anchors()
    forging.rewrite(audited_org, 3, "nothing happened")
    report = daily_check.run_if_due()
    assert report
    assert "does not match the anchor" in report.faults[0]
    assert "does not match the anchor" in caplog.text
