"""Puts rows that a test wrote directly into the approval baseline."""

from apps.accounts.dual_control import record_change
from apps.accounts.models import Organisation
from apps.approvals.baseline.entries import ALL_ENTRIES
from apps.timeline.audit_log import SYSTEM


def approve_configuration():
    """Make every organisation's live configuration its baseline, as the server's operator."""
    for organisation_id in Organisation.objects.values_list("pk", flat=True):
        record_change(organisation_id, SYSTEM, *ALL_ENTRIES)
