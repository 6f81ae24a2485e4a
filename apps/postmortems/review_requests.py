"""Asks a user to review a post-mortem, and notifies them."""

from __future__ import annotations

from uuid import uuid5

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, SEE, SEE_INTERNAL
from apps.accounts.permissions import (
    ORGANISATION_SCOPE,
    can_see,
    get_internal_visibility,
    get_people_with_permissions,
    get_scope,
    may,
)
from apps.communications.direct_messages import post_and_mention
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.impact import copy_for_viewer
from apps.incidents.permissions import may_lead
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.postmortems import events, lifecycle
from apps.postmortems.models import Postmortem
from apps.postmortems.permissions import may_review, require_full_history
from apps.postmortems.states import PostmortemState
from apps.timeline.audit_log import record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


def get_candidates(postmortem: Postmortem) -> QuerySet[Person]:
    """Return the users, other than the author, who can review the latest revision."""
    scope = get_scope(postmortem.incident)
    people = get_people_with_permissions(postmortem.organisation_id, scope, SEE, SEE_INTERNAL, DECLARE)
    people = people.exclude(pk=postmortem.latest_revision.author_id)
    # Only someone with limited access can be missing a part of the incident's history.
    unrestricted = get_people_with_permissions(postmortem.organisation_id, ORGANISATION_SCOPE, SEE, SEE_INTERNAL)
    excluded_ids = [person.pk for person in people.exclude(pk__in=unrestricted) if not _can_review(person, postmortem)]
    return people.exclude(pk__in=excluded_ids).order_by("name")


@transaction.atomic
def request_review(postmortem: Postmortem, *, by: Person, reviewer: Person) -> None:
    """Ask `reviewer` to review the latest revision. Repeating a request does nothing, and others may still review."""
    postmortem = lifecycle.lock(postmortem)
    may_lead(by, postmortem.incident).raise_if_denied()
    lifecycle.require_current_facts(postmortem)
    if postmortem.state != PostmortemState.DRAFT:
        raise ApplicationError(f"The post-mortem is already {postmortem.state}, so it needs no review.")
    if not _can_review(reviewer, postmortem):
        raise InvalidInputError(
            f"{reviewer.name} cannot review this revision. Select another responder with access to the whole incident.",
            field="reviewer",
        )
    if postmortem.requested_reviewer_id == reviewer.pk:
        return
    postmortem.requested_reviewer = reviewer
    postmortem.save(update_fields=["requested_reviewer"])
    record_event(
        events.REVIEW_REQUESTED,
        postmortem,
        by=by,
        incident=postmortem.incident_id,
        reviewer=reviewer.name,
        number=postmortem.latest_revision.number,
    )


def list_requested_reviews(reviewer: Person) -> list[Postmortem]:
    """Return the drafts that the user was asked to review and still can, oldest incident first."""
    drafts = Postmortem.objects.filter(requested_reviewer=reviewer, state=PostmortemState.DRAFT)
    drafts = drafts.select_related("incident").order_by("incident__number")
    return [postmortem for postmortem in drafts if _can_review(reviewer, postmortem)]


def _can_review(person: Person, postmortem: Postmortem) -> bool:
    incident = postmortem.incident
    if not (can_see(person, incident) and may(person, SEE_INTERNAL, incident)):
        return False
    try:
        require_full_history(copy_for_viewer(incident, get_internal_visibility(person)))
    except ForbiddenError:
        return False
    return bool(may_review(person, incident, postmortem.latest_revision))


@event_handler("notify post-mortem reviewers", events.REVIEW_REQUESTED)
def notify_reviewer(event: Event) -> None:
    """Notify the user whose review is still awaited, once for each revision."""
    postmortem = Postmortem.objects.get(pk=event.subject_id)
    reviewer, incident = postmortem.requested_reviewer, postmortem.incident
    if reviewer is None or postmortem.state != PostmortemState.DRAFT or not _can_review(reviewer, postmortem):
        return
    text = f"{reviewer.name} was asked to review the post-mortem of {incident.reference}: {incident.title}"
    link = postmortem.get_absolute_url()
    key = f"review:{uuid5(postmortem.latest_revision.pk, str(reviewer.pk))}"
    scopes = [get_scope(incident)]
    channels = RecipientChannels([reviewer], incident, event.organisation_id)
    for chat, _ in channels.chats:
        post_and_mention(
            chat,
            [reviewer],
            f"{text}\n{settings.BASE_URL}{link}",
            deduplication_key=key,
            scopes=scopes,
            incident=incident,
        )
    subject = f"Review requested: {incident.reference} post-mortem"
    notify_people(
        channels, text, deduplication_key=key, scopes=scopes, subject=subject, link_url=link, incident=incident
    )
