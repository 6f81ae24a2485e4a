"""Approval of external updates: the text is stored verbatim and published only once it is approved.

A rule of kind `message.external` can require approval. It is always required if the author may not send updates.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import FULL_VISIBILITY, Actor, Principal, list_roles_with_permission
from apps.approvals import requests
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import Fact, StaleRequestError, get_unsatisfiable_reason
from apps.approvals.rules import (
    OTHER_REQUESTER_ID,
    PolicyDecision,
    SubjectPolicy,
    describe_requirement,
    evaluate_policy,
    expand_slots,
)
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.core.ids import new_id
from apps.deployments.models import Environment
from apps.incidents.impact import build_assessment, copy_for_viewer, get_environments
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.status_pages import events
from apps.status_pages.models import PendingUpdate, Update
from apps.status_pages.status_labels import DATA_LOSS_NOTICE, INSTRUCTIONS
from apps.status_pages.updates.deadline import get_default_interval
from apps.status_pages.updates.posting import AUDIENCE_LABELS, apply_correction, lock_incident, publish_update
from apps.timeline.audit_log import SYSTEM, System, record_event
from apps.timeline.models import Visibility

UPDATE_REQUEST_KIND = "message.external"
SENDER_POLICY_NAME = "Updates require permission to send updates"
UNCONFIRMED_CAUSE = "the earlier assessment of the incident, until another user confirms the change"
DEDUPLICATION_WINDOW = timedelta(seconds=30)


def get_required_approval(
    incident: Incident, audience: str, *, by: Actor = SYSTEM, removed_environments: Sequence[Environment] = ()
) -> PolicyDecision | None:
    """Return the policy decision for an update to this audience, or None if it needs no approval.

    Self-approval applies only if `by` is the team's only user, or the portal with its own fixed text.
    `removed_environments` are no longer affected, but their recipients also get the message, so their rules apply too.
    This takes no lock. A caller that acts on the result must first call `lock_rules_shared`, which has the lock order.
    """
    if audience == Visibility.INTERNAL:
        return None
    requester_id = "" if by is SYSTEM else str(by.pk or OTHER_REQUESTER_ID)
    policy_decision = _evaluate_policy(incident, removed_environments, requester_id=requester_id)
    return None if policy_decision.needs_no_approval else policy_decision


def get_sender_approval(incident: Incident, *, author: Principal) -> PolicyDecision:
    """Return who must approve an update whose author may not send updates: at least one person who may.

    Raises ApplicationError if no such person could approve it.
    """
    roles = sorted(role.slug for role in list_roles_with_permission(incident.organisation_id, COMMUNICATE, incident))
    minimum = SubjectPolicy(SENDER_POLICY_NAME, {"any_of": roles, "needed": 1}, floor=True)
    # Voters need the permission even if one of the organisation's rules applies instead of the minimum.
    policy_decision = replace(_evaluate_policy(incident, minimum=minimum), required_permission=COMMUNICATE)
    unsaved_request = ApprovalRequest(
        organisation_id=incident.organisation_id,
        service_id=incident.service_id,
        environment=incident.environment,
        requester_id=author.pk,
        required_permission=COMMUNICATE,
    )
    slot_roles = expand_slots(policy_decision.required_approvers)
    reason = get_unsatisfiable_reason(unsaved_request, slot_roles) if slot_roles else "Ask an administrator."
    if reason:
        raise ApplicationError(
            f"The update was not posted. You cannot send updates, and no one who can is able to approve it. {reason}",
            code="nobody_else",
        )
    return policy_decision


def _evaluate_policy(
    incident: Incident,
    removed_environments: Sequence[Environment] = (),
    minimum: SubjectPolicy | None = None,
    requester_id: str = OTHER_REQUESTER_ID,
) -> PolicyDecision:
    # Include the environments that the current user cannot see, whose rules still apply.
    unfiltered_incident = copy_for_viewer(incident, FULL_VISIBILITY)
    retained = list(incident.retained_assessments.in_force().select_related("environment").order_by("pk"))
    environments = [*get_environments(unfiltered_incident), *removed_environments]
    environments += [earlier.environment for earlier in retained]
    assessments = [
        build_assessment(incident, earlier.severity, earlier.impacts, UNCONFIRMED_CAUSE) for earlier in retained
    ]
    return evaluate_policy(
        incident.organisation_id,
        kind=UPDATE_REQUEST_KIND,
        severity=incident.approval_severity,
        environments=list(dict.fromkeys(environments)),
        assessments=tuple(dict.fromkeys(assessments)),
        impacts=incident.impacts,
        subject_policy=minimum,
        requester_id=requester_id,
    )


def describe_required_approvers(incident: Incident, author: Person) -> dict[str, str]:
    """Map audience labels to a description of their required approvers, omitting audiences that need none."""
    decisions = {
        audience: get_required_approval(incident, audience, by=author)
        for audience in (Visibility.STAKEHOLDER, Visibility.PUBLIC)
    }
    role_labels = requests.get_role_names(incident.organisation_id)
    return {
        AUDIENCE_LABELS[audience]: describe_requirement(decision.required_approvers, role_labels)
        for audience, decision in decisions.items()
        if decision
    }


def request_approval(
    incident: Incident,
    fields: Mapping[str, str | bool],
    *,
    by: Principal,
    next_update_minutes: int | None,
    policy_decision: PolicyDecision,
    corrects: Update | None = None,
) -> ApprovalRequest:
    """Store the update and create an approval request for it. A double submission returns the first request.

    `corrects` is the update that this one replaces. Raises ForbiddenError if `by` is not a person, because a person
    must be accountable for the text.
    """
    if not isinstance(by, Person):
        raise ForbiddenError("This update requires approval, which only a user can request. Use a personal token.")
    duplicate = get_pending(incident).filter(author=by, created_at__gt=Now() - DEDUPLICATION_WINDOW, **fields).last()
    if duplicate and not _predates_resolution(duplicate, incident):
        return duplicate.approval_request
    pending_update = PendingUpdate(
        id=new_id(),
        organisation_id=incident.organisation_id,
        incident=incident,
        author=by,
        next_update_minutes=next_update_minutes,
        corrects=corrects,
        **fields,
    )
    audience_label = AUDIENCE_LABELS[Visibility(pending_update.audience)]
    verb = "Edit" if corrects else "Post"
    title = f"{verb} {incident.reference} update for {audience_label}: {pending_update.text}"
    pending_update.approval_request = requests.request_approval(
        organisation=incident.organisation,
        kind=UPDATE_REQUEST_KIND,
        title=title[:300],
        url=reverse("status_pages:pending_updates", args=[incident.pk]),
        subject=pending_update,
        requester=by,
        by=SYSTEM if pending_update.is_automatic else None,
        content=pending_update.content,
        incident=incident,
        environment=incident.environment,
        rule_reason=policy_decision.explanation[:300],
        **policy_decision.as_request_kwargs(),
    )
    pending_update.save(force_insert=True)
    record_event(
        events.UPDATE_PROPOSED,
        pending_update,
        by=SYSTEM if pending_update.is_automatic else by,
        incident=incident,
        whom=audience_label,
        text=pending_update.text,
        question=str(pending_update.approval_request.pk),  # the stored key for an approval request's ID
    )
    return pending_update.approval_request


def publish_approved(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Publish exactly the approved text, attributed to its author. Raises ApplicationError if it is outdated."""
    pending_update = PendingUpdate.objects.select_related("author").get(approval_request=approval_request)
    incident = lock_incident(pending_update.incident_id, pending_update.organisation_id)
    if pending_update.corrects_id:
        original = Update.objects.select_for_update(of=("self",)).get(pk=pending_update.corrects_id)
        if original.corrected_at and original.corrected_at > pending_update.created_at:
            raise StaleRequestError(
                "The update has been edited since this request was made. Nothing was changed. Reject it, and ask the "
                "requester to submit the change again."
            )
        apply_correction(original, pending_update.text, by=pending_update.author, approval_request=approval_request)
        return
    _require_current_phase(pending_update, incident)
    fields: dict[str, str | bool | datetime | None] = {
        "audience": pending_update.audience,
        "phase": pending_update.phase,
        "subject": pending_update.subject,
        "text": pending_update.text,
        "instructions": pending_update.instructions,
        "data_loss_notice": pending_update.data_loss_notice,
        "is_automatic": pending_update.is_automatic,
        "has_team_copy": pending_update.has_team_copy,
    }
    if _has_expired_instructions(pending_update, incident):
        fields["instructions_withdrawn_at"] = database_now()
    try:
        publish_update(
            incident,
            fields,
            by=pending_update.author,
            next_update_minutes=pending_update.next_update_minutes,
            approval_request=approval_request,
        )
    except InvalidInputError as error:
        raise ApplicationError(
            f"{error.message} The update was not posted. Withdraw it and submit a new one.", state=incident.state
        ) from error


def _predates_resolution(pending_update: PendingUpdate, incident: Incident) -> bool:
    resolved_at = incident.resolved_at and incident.marked_resolved_at
    return resolved_at is not None and pending_update.created_at < resolved_at


def _require_current_phase(pending_update: PendingUpdate, incident: Incident) -> None:
    """Raise StaleRequestError if the update would announce an end that was undone, or contradict an announced one."""
    predates_resolution = _predates_resolution(pending_update, incident)
    if pending_update.phase == IncidentState.RESOLVED:
        if incident.resolved_at is None or predates_resolution:
            raise StaleRequestError(
                f"This update announces a resolution of {incident.reference} that no longer applies. It was not "
                "posted. Reject it."
            )
    elif predates_resolution:
        resolutions = incident.updates.filter(phase=IncidentState.RESOLVED, created_at__gte=incident.marked_resolved_at)
        if resolutions.exclude(audience=Visibility.INTERNAL).exists():
            raise StaleRequestError(
                f"The end of {incident.reference} was announced after this update was written. It was not posted. "
                "Reject it, and ask the requester to submit a new one if it is still needed."
            )


def _has_expired_instructions(pending_update: PendingUpdate, incident: Incident) -> bool:
    """Return whether the incident ended while the instructions awaited approval. Older ones may describe data loss."""
    has_only_instructions = bool(pending_update.instructions) and pending_update.data_loss_notice is not None
    return has_only_instructions and _predates_resolution(pending_update, incident)


@transaction.atomic
def withdraw(pending_update: PendingUpdate, *, by: Person) -> PendingUpdate:
    """Withdraw a pending update. Raises ForbiddenError unless `by` wrote it, ApplicationError if it is decided."""
    if pending_update.author_id != by.pk:
        raise ForbiddenError("Only the author can withdraw this update. Reject it instead.")
    approval_request = ApprovalRequest.objects.select_for_update().get(pk=pending_update.approval_request_id)
    if approval_request.state != ApprovalState.OPEN:
        raise ApplicationError(
            "This update cannot be withdrawn because its approval request is closed.",
            code="decided",
            state=approval_request.state,
        )
    requests.void_request(approval_request, by=by, reason="withdrawn by its author")
    return PendingUpdate.objects.select_related("incident", "author", "approval_request").get(pk=pending_update.pk)


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the text, the audience and the next update interval for approvers."""
    pending_update = PendingUpdate.objects.select_related("author", "corrects").get(approval_request=approval_request)
    minutes = pending_update.next_update_minutes
    if minutes is None:
        minutes = get_default_interval(pending_update.incident)
    interval = f"{minutes} minutes after posting" if minutes else "Not scheduled"
    replaced_facts = [Fact("Replaces", pending_update.corrects.text)] if pending_update.corrects else []
    subject_facts = [Fact("Subject", pending_update.subject)] if pending_update.subject else []
    instruction_facts = [Fact(INSTRUCTIONS, pending_update.instructions)] if pending_update.instructions else []
    if _has_expired_instructions(pending_update, pending_update.incident):
        instruction_facts = [Fact(INSTRUCTIONS, "Left out, because the incident has been resolved.")]
    loss_facts = [Fact(DATA_LOSS_NOTICE, pending_update.data_loss_notice)] if pending_update.data_loss_notice else []
    return [
        Fact("Audience", AUDIENCE_LABELS[Visibility(pending_update.audience)].capitalize()),
        *subject_facts,
        Fact("Message", pending_update.text),
        *instruction_facts,
        *loss_facts,
        *replaced_facts,
        Fact("Phase", pending_update.phase_label),
        Fact("Next update due", "Unchanged" if pending_update.corrects else interval),
        Fact("On approval", "The update is posted to this audience immediately and cannot be deleted."),
    ]


def get_all_proposed(incident: Incident) -> QuerySet[PendingUpdate]:
    """Return all of the incident's updates that were ever submitted for approval."""
    return PendingUpdate.objects.filter(incident=incident)


def get_pending(incident: Incident) -> QuerySet[PendingUpdate]:
    """Return the incident's updates that are pending approval, oldest first."""
    pending_updates = PendingUpdate.objects.filter(incident=incident, approval_request__state=ApprovalState.OPEN)
    return pending_updates.select_related("approval_request", "author", "incident").order_by("created_at")
