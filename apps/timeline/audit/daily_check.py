"""Verifies all hash chains against their anchors, on demand and daily, and stores the report for `doctor`."""

from __future__ import annotations

import json
import logging
import time
from dataclasses import asdict, dataclass, field
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import Model
from django.utils import timezone

from apps.core.clock import format_timestamp, is_recent
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.timeline.anchors import lines, signatures
from apps.timeline.anchors.files import replace_json, try_lock
from apps.timeline.audit.verifier import ChainFault, count_erasures, summarize_erasures, verify_chain
from apps.timeline.models import ChainHead
from rollback_portal.stored_json import parse_stored

logger = logging.getLogger(__name__)

CHECK_INTERVAL = timedelta(days=1)
OrganisationModel: Any = ChainHead._meta.get_field("organisation").related_model  # accounts is a higher layer


@dataclass
class VerificationReport:
    """The outcome of a verification: counts of what was read and a message for each fault."""

    records: int = 0
    erased: int = 0  # entries from which a name was erased
    anchors: int = 0
    at: str = ""
    seconds: float = 0.0
    faults: list[str] = field(default_factory=list)
    broken: list[str] = field(default_factory=list)  # ids of organisations with faults

    def for_organisation(self, organisation: Model) -> dict[str, object]:
        """Return what an organisation's members see: when the check ran and whether their log is intact."""
        return {"at": datetime.fromisoformat(self.at), "whole": str(organisation.pk) not in self.broken}


def verify_all() -> VerificationReport:
    """Recompute every organisation's audit log hash chain and compare it with its anchors (signed checkpoints).

    Raises if the anchor signing key is unusable.
    """
    started_at = time.monotonic()
    anchors = lines.read_anchors(settings.ANCHOR_FILE, signatures.load_keys())
    report = VerificationReport(anchors=anchors.line_count, at=format_timestamp(timezone.now()))
    organisation_ids = list(OrganisationModel.objects.order_by("pk").values_list("pk", flat=True))

    def verify_organisation(organisation_id: UUID) -> UUID:
        organisation_anchors = anchors.by_organisation.get(str(organisation_id), ())
        checked_count, fault = verify_chain(organisation_id, organisation_anchors)
        report.records += checked_count
        if count_erasures(organisation_id):  # erasing a user redacts their name in log entries
            report.erased += summarize_erasures(organisation_id).records
        if fault:
            report.faults.append(_format_fault(fault, checked_count))
            report.broken.append(str(organisation_id))
        return organisation_id

    checked_ids = process_each(organisation_ids, verify_organisation)  # omits those whose check raised an error
    for unchecked_id in sorted(set(organisation_ids) - set(checked_ids)):
        report.faults.append(
            f"The audit log of organisation {unchecked_id} could not be read. The error is in the log."
        )
        report.broken.append(str(unchecked_id))

    stored_ids = {str(organisation_id) for organisation_id in organisation_ids}
    for missing_id in sorted(anchors.by_organisation.keys() - stored_ids):
        line_number = anchors.by_organisation[missing_id][0].line
        report.faults.append(
            f"Organisation {missing_id} appears in the anchor file (line {line_number}) but not in the database."
        )
    report.faults += anchors.errors[:1]  # only the anchor file's first error, which often causes the later ones
    report.seconds = round(time.monotonic() - started_at, 1)
    return report


@periodic_task("verify the audit log", interval_seconds=600)
def run_if_due() -> VerificationReport | None:
    """Verify everything once a day, in whichever worker takes the lock. Return None if not due or locked."""
    settings.ANCHOR_FOLDER.mkdir(parents=True, exist_ok=True)
    with _get_report_path().with_suffix(".lock").open("a") as lock:
        if not try_lock(lock.fileno()):
            return None
        last_report = load_latest_report()
        if last_report and is_recent(datetime.fromisoformat(last_report.at), timezone.now(), CHECK_INTERVAL):
            return None
        return _verify_and_save()


def load_latest_report() -> VerificationReport | None:
    """Return the report of the latest daily check, or None if there has been none."""
    try:
        return parse_stored(VerificationReport, json.loads(_get_report_path().read_text()))
    except FileNotFoundError, ValueError, TypeError:
        return None


def _verify_and_save() -> VerificationReport:
    try:
        report = verify_all()
    except signatures.SigningKeyError as error:
        report = VerificationReport(at=format_timestamp(timezone.now()), faults=[str(error)])
    for message in report.faults:
        logger.error("Daily audit log verification failed: %s", message)
    replace_json(_get_report_path(), asdict(report))
    return report


def _get_report_path() -> Path:
    return settings.ANCHOR_FOLDER / "self-check.json"


def _format_fault(fault: ChainFault, checked_count: int) -> str:
    return (
        f"Audit log verification failed for organisation {fault.organisation_id} at entry {fault.seq}. "
        f"{fault.message} Entries verified before it: {checked_count}. Do not modify the database; compare it "
        "with a backup."
    )
