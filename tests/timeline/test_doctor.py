"""`doctor` findings about the audit log: anchoring, tampering, verification and webhook delivery."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.portal.monitoring import disk, doctor
from apps.timeline.anchors import webhooks, writer
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit import daily_check
from tests.timeline import forging

pytestmark = pytest.mark.core


def get_findings() -> dict[str, str]:
    """Return the doctor's findings as text → level."""
    return {finding.text: finding.level for finding in doctor.run_checks()}


def get_finding_level(substring: str) -> str | None:
    """Return the level of the first finding that contains `substring`, or None if there is none."""
    return next((level for text, level in get_findings().items() if substring in text), None)


def test_anchored_log_is_ok(audited_org: Organisation) -> None:
    write_due_anchors()
    assert get_finding_level("The audit log is anchored in") == doctor.OK


def test_overdue_anchor_is_a_warning(audited_org: Organisation, monkeypatch: pytest.MonkeyPatch) -> None:
    assert get_finding_level("are not anchored in") is None
    monkeypatch.setattr(doctor.audit_log, "MAX_ANCHOR_LAG_SECONDS", 0)
    assert get_finding_level("are not anchored in") == doctor.WARNING
    write_due_anchors()
    assert writer.find_oldest_unanchored_at() is None
    assert get_finding_level("are not anchored in") is None


def test_unreadable_anchor_file_is_a_warning_and_other_checks_run(audited_org: Organisation, settings: Any) -> None:
    daily_check.run_if_due()
    # A directory in the file's place makes it unreadable.
    settings.ANCHOR_FILE.mkdir()
    assert (
        get_finding_level(f"Could not read the anchor file {settings.ANCHOR_FILE} (Is a directory)") == doctor.WARNING
    )
    assert get_finding_level("Audit log verified at") == doctor.OK


def test_rewritten_log_is_an_error_without_waiting_for_daily_check(audited_org: Organisation) -> None:
    write_due_anchors()
    forging.rewrite(audited_org, 3, "nothing happened")
    assert get_finding_level("does not match the anchor written at") == doctor.ERROR


def test_broken_chain_is_an_error_although_the_latest_anchor_matches(audited_org: Organisation, settings: Any) -> None:
    write_due_anchors()
    daily_check.run_if_due()
    first_anchor = settings.ANCHOR_FILE.read_text()
    settings.ANCHOR_FILE.write_text(f"damaged\n{first_anchor}")
    assert get_finding_level("does not match the anchor written at") is None
    assert get_finding_level("Audit log verification failed") == doctor.ERROR


def test_daily_check_result_is_reported_for_a_long_log(
    audited_org: Organisation, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(doctor.audit_log, "MAX_VERIFIED_ENTRIES", 1)
    daily_check.run_if_due()
    assert get_finding_level("Audit log verified at") == doctor.OK
    # The stored result stays until the daily check runs again.
    write_due_anchors()
    forging.truncate_after(audited_org, 5)
    assert get_finding_level("Audit log verified at") == doctor.OK
    # Deleting the stored result makes the daily check due again.
    settings.ANCHOR_FOLDER.joinpath("self-check.json").unlink()
    daily_check.run_if_due()
    assert get_finding_level("The latest entries are missing") == doctor.ERROR


def test_daily_check_runs_again_after_interval(audited_org: Organisation, monkeypatch: pytest.MonkeyPatch) -> None:
    assert daily_check.run_if_due()
    monkeypatch.setattr(daily_check, "CHECK_INTERVAL", timedelta(0))
    assert daily_check.run_if_due()


def test_failing_anchor_webhook_is_a_warning(audited_org: Organisation, settings: Any) -> None:
    def fail_delivery(url: str, line: bytes) -> None:
        raise webhooks.DeliveryError("Webhook example.com returned HTTP 500.")

    settings.ANCHOR_WEBHOOKS = ["https://example.com/hook-token-123"]
    write_due_anchors()
    webhooks.deliver_pending_anchors(fail_delivery)
    assert get_finding_level("Webhook example.com returned HTTP 500. Delivery will be retried.") == doctor.WARNING
    assert "hook-token-123" not in "".join(get_findings())
    webhooks.deliver_pending_anchors(lambda url, line: None)
    assert get_finding_level("Latest anchors delivered to example.com") == doctor.OK


@pytest.mark.parametrize(("megabytes", "level"), [(0, doctor.ERROR), (500, doctor.WARNING), (5000, doctor.OK)])
def test_free_disk_space_sets_finding_level(
    db: None, monkeypatch: pytest.MonkeyPatch, megabytes: int, level: str
) -> None:
    monkeypatch.setattr(disk, "get_free_bytes", lambda: megabytes * 1_000_000)
    assert get_finding_level(f"{megabytes:,} MB free") == level
