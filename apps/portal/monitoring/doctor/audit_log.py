"""Checks of the audit log and its anchors."""

from __future__ import annotations

from collections.abc import Iterator

from django.conf import settings
from django.db.models import Sum

from apps.core.clock import database_now
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from apps.timeline.anchors import signatures, webhooks, writer
from apps.timeline.audit import daily_check
from apps.timeline.models import ChainHead
from rollback_portal.distribution import format_command

MAX_ANCHOR_LAG_SECONDS = 120
MAX_VERIFIED_ENTRIES = 50_000  # a longer audit log is left to the daily verification


def check_audit_log() -> Iterator[Finding]:
    """Check the audit log against its anchors (hashes stored outside the database), and verify its entries.

    A short log is verified now. For a long one, the result of the daily verification is reported instead.
    """
    daily_report = daily_check.load_latest_report()
    current_report = None
    try:
        yield from _check_anchors()
        # Each organisation's latest sequence number is the length of its log.
        entry_count = ChainHead.objects.aggregate(count=Sum("seq"))["count"] or 0
        if entry_count <= MAX_VERIFIED_ENTRIES:
            current_report = daily_check.verify_all()
        else:
            yield Finding(
                OK,
                "The audit log is too long to verify here, so only its latest anchors were checked. Run "
                f"`{format_command('portal audit verify')}` to check every entry.",
            )
    except signatures.SigningKeyError as error:
        yield Finding(ERROR, f"{error} The audit log was not verified.")
    except OSError as error:
        yield Finding(
            WARNING,
            f"Could not read the anchor file {settings.ANCHOR_FILE} ({error.strerror}). Rollbacks are not "
            "affected. Until this is fixed, the audit log is not anchored and a database restore may go "
            "undetected.",
        )

    reports = [report for report in (current_report, daily_report) if report]
    yield from _report_audit_verification(reports)


def _report_audit_verification(reports: list[daily_check.VerificationReport]) -> Iterator[Finding]:
    """Yield the faults of the newest report that has any, or else the latest success. Pass the newest first."""
    for report in reports:
        if report.faults:
            for fault in report.faults:
                yield Finding(ERROR, f"Audit log verification failed at {report.at}: {fault}")
            return
    if reports:
        newest = reports[0]
        yield Finding(OK, f"Audit log verified at {newest.at}: {newest.records} entries intact.")


def _check_anchors() -> Iterator[Finding]:
    """Check that the anchors, the audit log hashes stored outside the database, match the log and are up to date."""
    latest_anchors = writer.read_latest_anchors()
    mismatched = [anchor for anchor in latest_anchors.values() if not writer.matches_chain(anchor)]
    for anchor in mismatched:
        yield Finding(
            ERROR,
            f"Audit log entry {anchor.seq} of {anchor.slug} does not match the anchor written at {anchor.at}. "
            "The log was modified or restored from an older backup. Run "
            f"{format_command('portal audit verify')}.",
        )
    unanchored_since = writer.find_oldest_unanchored_at()
    lag_seconds = (database_now() - unanchored_since).total_seconds() if unanchored_since else 0
    if lag_seconds > MAX_ANCHOR_LAG_SECONDS:
        yield Finding(
            WARNING,
            f"Audit log entries since {unanchored_since:%Y-%m-%d %H:%M} UTC are not anchored in "
            f"{settings.ANCHOR_FILE}. Check the worker log for errors.",
        )
    elif latest_anchors and not mismatched:
        yield Finding(OK, f"The audit log is anchored in {settings.ANCHOR_FILE}.")


def check_anchor_webhooks() -> Iterator[Finding]:
    """Report on each webhook that receives the audit log's anchors (its latest hashes) for safekeeping."""
    for url in settings.ANCHOR_WEBHOOKS:
        state = webhooks.load_state(url)
        if state.error:
            yield Finding(
                WARNING,
                f"Anchor webhook delivery has been failing since {state.failing_since}: {state.error} "
                "Delivery will be retried.",
            )
        elif state.delivered_at:
            yield Finding(OK, f"Latest anchors delivered to {state.host} at {state.delivered_at}.")
