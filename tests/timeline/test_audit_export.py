"""`audit export` and bin/verify-audit-log: a third party can verify the audit log with Python and two files."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from apps.accounts.models import Organisation
from apps.timeline.anchors import signatures, writer
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit.export import iter_export_lines
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory
from tests.timeline import forging
from tests.timeline.support.verify_record import SCRIPT, export, verify_record


@pytest.fixture
def full_export(audited_org: Organisation, tmp_path: Path) -> Path:
    """An export of an audit log with ten test events, anchored at its last event."""
    write_due_anchors()
    return export(audited_org, tmp_path / "export.jsonl")


def test_export_has_header_and_contains_exactly_the_hashed_data(audited_org: Organisation, full_export: Path) -> None:
    header, *records = (json.loads(line) for line in full_export.read_text().splitlines())
    assert (header["format"], header["version"]) == ("rollback-portal-record", 1)
    assert (header["organisation"], header["slug"]) == (str(audited_org.pk), audited_org.slug)
    assert header["records"] == len(records) == Event.objects.filter(organisation=audited_org).count()
    for record, event in zip(records, Event.objects.filter(organisation=audited_org).order_by("seq"), strict=True):
        assert (record["seq"], record["actor"], record["body"]) == (event.seq, event.actor_name, event.body)
        assert record["hash"] == bytes(event.hash or b"").hex()
    assert full_export.stat().st_mode & 0o777 == 0o600


def test_intact_export_verifies(full_export: Path, settings: Any) -> None:
    exit_code, output = verify_record(
        full_export, "--anchors", settings.ANCHOR_FILE, "--public-key", signatures.get_active_key().public
    )
    assert exit_code == 0, output
    assert output.startswith("OK ")
    assert "1 anchor verified" in output
    assert "cryptography package is not installed" in output
    exit_code, output = verify_record(full_export)
    assert exit_code == 0, output
    assert "No anchors provided" in output


def test_partial_export_reports_its_range_and_is_checked_against_anchors(
    audited_org: Organisation, tmp_path: Path, settings: Any
) -> None:
    write_due_anchors()
    forging.record_events(audited_org, 5)
    events = list(Event.objects.filter(organisation=audited_org).order_by("seq"))
    anchored_seq = json.loads(settings.ANCHOR_FILE.read_text())["seq"]
    partial_export = tmp_path / "part.jsonl"
    # The period starts at record 5 and ends just before the last record.
    partial_export.write_text("".join(iter_export_lines(audited_org, events[4].recorded_at, events[-1].recorded_at)))
    exit_code, output = verify_record(partial_export, "--anchors", settings.ANCHOR_FILE)
    assert exit_code == 0, output
    assert f"Partial export of {audited_org.slug}: records 5 to {len(events) - 1}." in output
    assert "1 anchor verified" in output
    # Forge a header that claims the export follows the anchored record with a different hash.
    header_line, *event_lines = partial_export.read_text().splitlines()
    later_lines = [line for line in event_lines if json.loads(line)["seq"] > anchored_seq]
    forged_header = {
        **json.loads(header_line),
        "after": anchored_seq,
        "after_hash": "0" * 64,
        "records": len(later_lines),
    }
    partial_export.write_text("\n".join([json.dumps(forged_header), *later_lines]))
    exit_code, output = verify_record(partial_export, "--anchors", settings.ANCHOR_FILE)
    assert (exit_code, "the header does not match the anchor" in output) == (1, True), output


def test_empty_period_exports_no_records_and_inverted_period_is_rejected(
    audited_org: Organisation, tmp_path: Path
) -> None:
    path = tmp_path / "none.jsonl"
    call_command("audit", "export", "--organisation", audited_org.slug, "--output", str(path), "--until", "2001-01-01")
    # The file has only a header, and verification exits with 0.
    assert [json.loads(line)["records"] for line in path.read_text().splitlines()] == [0]
    assert verify_record(path)[0] == 0
    with pytest.raises(CommandError, match="later than --until"):
        call_command("audit", "export", "--since", "2026-02-01", "--until", "2026-01-01")


def test_signatures_are_checked_when_cryptography_is_installed(full_export: Path, settings: Any) -> None:
    site_command = (sys.executable, "-I", str(SCRIPT))
    args = (full_export, "--anchors", settings.ANCHOR_FILE, "--public-key")
    exit_code, output = verify_record(*args, signatures.get_active_key().public, command=site_command)
    assert exit_code == 0, output
    assert "All anchor signatures are valid" in output
    # Switch to a key that did not sign the anchors.
    settings.ANCHOR_KEY_FILE.write_text("A" * 43 + "=")
    exit_code, output = verify_record(*args, signatures.get_active_key().public, command=site_command)
    assert exit_code == 1
    assert "line 1" in output
    assert "signed by an unknown key" in output
    # Anchor again with the new key, then modify the signed line.
    settings.ANCHOR_FILE.unlink()
    write_due_anchors()
    forged_text = settings.ANCHOR_FILE.read_text().replace('"slug":"', '"slug":"x')
    settings.ANCHOR_FILE.write_text(forged_text)
    exit_code, output = verify_record(*args, signatures.get_active_key().public, command=site_command)
    assert exit_code == 1
    assert "has an invalid signature" in output


def _tamper_with_text(lines: list[str]) -> list[str]:
    """Change the text of record 5 without updating its hash (line 0 is the header)."""
    entry = json.loads(lines[5])
    entry["body"] = entry["body"].replace("noted line", "denied line")
    assert entry != json.loads(lines[5])
    return [*lines[:5], json.dumps(entry), *lines[6:]]


def _truncate_and_adjust_header(lines: list[str]) -> list[str]:
    """Drop the last two entries and adjust the header to match."""
    header, last_entry = json.loads(lines[0]), json.loads(lines[-3])
    return [json.dumps({**header, "records": last_entry["seq"], "hash": last_entry["hash"]}), *lines[1:-2]]


ATTACKS: dict[str, tuple[Callable[[list[str]], list[str]], str]] = {
    "text changed": (_tamper_with_text, "line 6, record 5 of {slug}: hash does not match the content"),
    "line removed": (lambda lines: [*lines[:5], *lines[6:]], "line 6, record 5 of {slug}: missing; found record 6"),
    "reordered": (lambda lines: [*lines[:5], lines[6], lines[5], *lines[7:]], "line 6, record 5 of {slug}"),
    "truncated": (lambda lines: lines[:-2], "record {last} of {slug}: missing"),
    "truncated with matching header": (
        _truncate_and_adjust_header,
        "record {last} of {slug}: missing, along with all later records",
    ),
    "not JSON": (lambda lines: [*lines[:5], "{", *lines[6:]], "line 6 of .* is not valid JSON"),
    "not a record": (lambda lines: [*lines[:5], "{}", *lines[6:]], "line 6, record 5 of {slug}: malformed record"),
    "header removed": (lambda lines: lines[1:], "line 1: missing .* header"),
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_tampered_export_reports_first_bad_record(
    audited_org: Organisation, full_export: Path, settings: Any, attack: str
) -> None:
    tamper, error_pattern = ATTACKS[attack]
    lines = full_export.read_text().splitlines()
    full_export.write_text("".join(line + "\n" for line in tamper(lines)))
    exit_code, output = verify_record(full_export, "--anchors", settings.ANCHOR_FILE)
    assert exit_code == 1
    # `last` is the first of the two records that the truncation cases drop.
    assert re.search(error_pattern.format(slug=audited_org.slug, last=len(lines) - 2), output), output


def test_fully_rewritten_chain_is_detected_by_anchor(
    audited_org: Organisation, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writer, "ANCHOR_INTERVAL_SECONDS", 0)
    write_due_anchors()
    anchored_seq = forging.get_latest_event(audited_org).seq or 0
    forging.record_events(audited_org, 3)
    write_due_anchors()
    forging.rewrite(audited_org, anchored_seq + 1, "nothing happened")
    forged_export = export(audited_org, tmp_path / "forged.jsonl")
    # Without anchors, the rewritten chain verifies (exit code 0).
    assert verify_record(forged_export)[0] == 0
    exit_code, output = verify_record(forged_export, "--anchors", settings.ANCHOR_FILE)
    assert exit_code == 1
    assert f"record {anchored_seq + 3} of {audited_org.slug}: does not match the anchor" in output
    assert f"modified after record {anchored_seq}." in output


def test_missing_and_unreadable_anchors_are_reported(
    audited_org: Organisation, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writer, "ANCHOR_INTERVAL_SECONDS", 0)
    for _ in range(4):
        forging.record_events(audited_org, 1)
        write_due_anchors()
    export_path = export(audited_org, tmp_path / "export.jsonl")
    lines = settings.ANCHOR_FILE.read_text().splitlines(keepends=True)
    assert verify_record(export_path, "--anchors", settings.ANCHOR_FILE)[0] == 0
    # Remove the second anchor.
    settings.ANCHOR_FILE.write_text("".join(lines[:1] + lines[2:]))
    exit_code, output = verify_record(export_path, "--anchors", settings.ANCHOR_FILE)
    assert (exit_code, "line 2" in output, "lines are missing" in output) == (1, True, True), output
    # Replace it with invalid JSON.
    settings.ANCHOR_FILE.write_text("".join(lines[:1]) + "{\n")
    exit_code, output = verify_record(export_path, "--anchors", settings.ANCHOR_FILE)
    assert (exit_code, "line 2" in output, "is not valid JSON" in output) == (1, True, True), output
    # Usage errors exit with code 2.
    assert verify_record(export_path, "--anchors", tmp_path / "nowhere")[0] == 2
    assert verify_record(export_path, "--public-key", "short")[0] == 2


def test_all_organisations_can_be_exported_to_one_file(audited_org: Organisation, settings: Any, capsys: Any) -> None:
    other_org = OrganisationFactory()
    write_due_anchors()
    call_command("audit", "export")
    path = settings.ANCHOR_FILE.with_name("all.jsonl")
    path.write_text(capsys.readouterr().out)
    exit_code, output = verify_record(path, "--anchors", settings.ANCHOR_FILE, "--all")
    assert exit_code == 0, output
    assert "from 2 organisations" in output
    # An export of one organisation verifies, unless --all demands every anchored organisation.
    single_export = export(other_org, settings.ANCHOR_FILE.with_name("alone.jsonl"))
    assert verify_record(single_export, "--anchors", settings.ANCHOR_FILE)[0] == 0
    exit_code, output = verify_record(single_export, "--anchors", settings.ANCHOR_FILE, "--all")
    assert exit_code == 1
    assert str(audited_org.pk) in output


def test_export_rejects_unknown_organisation_and_unwritable_path(team: Organisation, tmp_path: Path) -> None:
    with pytest.raises(CommandError, match="“nobody” not found"):
        call_command("audit", "export", "--organisation", "nobody")
    with pytest.raises(CommandError, match="Could not write"):
        call_command("audit", "export", "--output", str(tmp_path / "no folder" / "x"))


def test_help_lists_options() -> None:
    exit_code, output = verify_record("--help")
    assert exit_code == 0
    assert "--anchors" in output
    assert "--public-key" in output
