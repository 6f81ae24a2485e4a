"""Corrects posted updates. Pages show the new text; the audit log keeps the original."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.permissions import Principal
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.parsing.text import clean_multiline_text
from apps.incidents.duplicates import raise_if_merged
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates import approval, fact_check
from apps.status_pages.updates.posting import apply_correction, lock_incident
from apps.status_pages.updates.variables import fill_update

MAX_TEXT_LENGTH = 4000


@transaction.atomic
def correct_update(update: Update, *, by: Principal, text: str) -> Update | ApprovalRequest:
    """Replace an update's text, including in chats. Emails are neither changed nor resent.

    If external updates require approval, so do their corrections, and the approval request is returned. Identical text
    is a no-op. Raises ForbiddenError or InvalidInputError.
    """
    lock_rules_shared(update.organisation_id)
    incident = lock_incident(update.incident_id, update.organisation_id)
    may_post_update(by, incident).raise_if_denied()
    raise_if_merged(incident, by)
    locked_update = Update.objects.select_for_update(of=("self",)).get(pk=update.pk)
    text = fill_update(incident, locked_update.audience, {"text": text}, by=by)["text"]
    text = clean_multiline_text(text, "text", limit=MAX_TEXT_LENGTH)
    if text == locked_update.text:
        return locked_update
    fact_check.validate_text(incident, locked_update.audience, text)
    if policy_decision := approval.get_required_approval(incident, locked_update.audience, by=by):
        fields = {"audience": locked_update.audience, "phase": locked_update.phase, "text": text}
        return approval.request_approval(
            incident, fields, by=by, next_update_minutes=None, policy_decision=policy_decision, corrects=locked_update
        )
    return apply_correction(locked_update, text, by=by)
