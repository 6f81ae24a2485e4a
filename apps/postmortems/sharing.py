"""Shares the public version of one published revision with the incident's signed-in stakeholders."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.exceptions import ApplicationError, ForbiddenError, PermissionResult, deny
from apps.incidents.models import Incident
from apps.postmortems import events, lifecycle
from apps.postmortems.models import Postmortem, PostmortemRevision
from apps.postmortems.permissions import require_full_history
from apps.postmortems.public_version import render_public_document
from apps.postmortems.staleness import is_out_of_date
from apps.postmortems.states import PostmortemState
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates import IncidentFacts, get_required_approval, iter_contradictions, list_data_losses
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event, Visibility


@dataclass(frozen=True)
class SharedVersion:
    revision: PostmortemRevision
    sections: list[str]


def may_share(person: Person, postmortem: Postmortem) -> PermissionResult:
    permission = may_post_update(person, postmortem.incident)
    if not permission:
        return permission
    if get_required_approval(postmortem.incident, Visibility.STAKEHOLDER, by=person):
        return deny("Messages to stakeholders need approval. Post a summary as an update instead.")
    if postmortem.state != PostmortemState.PUBLISHED or is_out_of_date(postmortem):
        return deny("Publish an up-to-date revision before you share it.")
    return permission


@transaction.atomic
def share(postmortem: Postmortem, *, by: Person, number: int, sections: list[str]) -> None:
    """Share these sections of the revision that `by` has read. Raises `ForbiddenError` or `ApplicationError`."""
    lock_rules_shared(postmortem.organisation_id)
    postmortem = lifecycle.lock(postmortem)
    may_share(by, postmortem).raise_if_denied()
    lifecycle.require_latest(postmortem.latest_revision, number)
    text = render_public_document(postmortem.incident, postmortem.latest_revision, sections)
    # Only data loss is checked, because the current health says nothing about a past incident.
    facts = IncidentFacts(timezone.now(), losses=list_data_losses(postmortem.incident))
    if contradiction := next(iter_contradictions(text, facts), None):
        raise ApplicationError(f"{contradiction} Nothing was shared. Correct or omit that section.", code="untrue")
    record_event(events.SHARED, postmortem, by=by, incident=postmortem.incident_id, number=number, sections=sections)


@transaction.atomic
def stop_sharing(postmortem: Postmortem, *, by: Person) -> None:
    """Idempotent. Raises `ForbiddenError`."""
    postmortem = lifecycle.lock(postmortem)
    may_post_update(by, postmortem.incident).raise_if_denied()
    if find_shared_version(postmortem.incident):
        record_event(events.UNSHARED, postmortem, by=by, incident=postmortem.incident_id)


def find_shared_version(incident: Incident) -> SharedVersion | None:
    """Return what the viewer for whom `incident` was loaded may read.

    A new revision or a change to the incident ends the sharing, because it may retract something that was shared.
    """
    decisions = Event.objects.filter(incident=incident, kind__in=(events.SHARED.name, events.UNSHARED.name))
    decision = decisions.order_by("id").last()
    if decision is None or decision.kind == events.UNSHARED.name:
        return None
    try:
        require_full_history(incident)
    except ForbiddenError:
        return None  # the text covers environments that the viewer cannot see
    details = events.SharingDetails.parse(decision.details)
    postmortem = Postmortem.objects.get(incident=incident)
    revision = postmortem.latest_revision
    if revision.number != details.number or is_out_of_date(postmortem):
        return None
    return SharedVersion(revision, details.sections)
