"""The postmortem lifecycle: generate a draft, revise it collaboratively, review it and publish it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.approvals.rules import may_self_approve
from apps.core.editing.forms import ConflictRow, EditConflictError
from apps.core.editing.merge import Conflict, Merger, Side
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.postmortems import charts, events, timeline_selection
from apps.postmortems.approvals import list_approvals
from apps.postmortems.document import render_metrics_table
from apps.postmortems.draft import build_initial_content
from apps.postmortems.history import IncidentHistory
from apps.postmortems.models import SECTION_TITLES, Postmortem, PostmortemRevision, ReviewSnapshot
from apps.postmortems.permissions import may_review
from apps.postmortems.public_version import build_public_sections
from apps.postmortems.release_times import RELEASE_TIMES_JSON, get_release_times
from apps.postmortems.staleness import is_out_of_date
from apps.postmortems.states import PostmortemState, transition
from apps.timeline.audit_log import record_event

MAX_TEXT_LENGTH = 20_000  # characters per section
TIMELINE_FIELD = "chosen"


@transaction.atomic
def start(incident: Incident, *, by: Person) -> Postmortem:
    """Create the postmortem with a generated first draft, or return the existing one.

    Locks the incident. Raises `ApplicationError` if the incident is unresolved.
    """
    may_lead(by, incident).raise_if_denied()
    incident = Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    raise_if_merged(incident, by)
    if existing := Postmortem.objects.filter(incident=incident).first():
        return existing
    if incident.resolved_at is None:
        raise ApplicationError(
            "Resolve the incident before starting its post-mortem. Nothing was changed.", state=incident.state
        )
    postmortem = Postmortem.objects.create(organisation_id=incident.organisation_id, incident=incident)
    content = build_initial_content(incident)
    _create_revision(postmortem, 1, by, content, generated_fields=list(content))
    charts.archive_error_rates(incident)
    record_event(events.STARTED, postmortem, by=by, incident=incident)
    return postmortem


def get_merge_blocker(duplicate: Incident, survivor: Incident) -> str:
    """Explain that the duplicate has a post-mortem, which a merge would make unreachable, or return ""."""
    if not Postmortem.objects.filter(incident=duplicate).exists():
        return ""
    if Postmortem.objects.filter(incident=survivor).exists():
        return (
            f"{duplicate.reference} and {survivor.reference} both have a post-mortem, so they cannot be merged. "
            "Nothing was changed. Add a note to each that refers to the other."
        )
    return (
        f"{duplicate.reference} already has a post-mortem. Nothing was changed. Merge {survivor.reference} into "
        f"{duplicate.reference} instead."
    )


@transaction.atomic
def revise(
    postmortem: Postmortem,
    *,
    by: Person,
    based_on: int,
    changes: Mapping[str, Any],
    choices: Mapping[str, Side] | None = None,
    expected_state: str = "",
    writer: Person | None = None,
) -> PostmortemRevision:
    """Merge `changes` to revision `based_on` into a new revision, and return the postmortem to draft.

    Raises `EditConflictError` for sections that both sides changed and `choices` does not settle. With an
    `expected_state`, raises `ApplicationError` instead of withdrawing an unseen review or publication.

    An out-of-date postmortem gets a new revision even without edits, and its unedited fields are generated again.
    A revision that changes no text keeps its author. Otherwise its author is `writer`, or else `by`.
    """
    postmortem = lock(postmortem)
    may_lead(by, postmortem.incident).raise_if_denied()
    cleaned = clean_changes(postmortem, changes)
    latest = postmortem.latest_revision
    base = postmortem.revisions.filter(number=based_on).first()
    if base is None:
        raise InvalidInputError("Post-mortem revision not found.", field="based_on")

    content = merge_changes(base, latest, cleaned, Merger(choices or {}), by)
    changed_fields = [name for name, value in get_content(latest).items() if value != content[name]]
    needs_refresh = is_out_of_date(postmortem)
    if not changed_fields and not needs_refresh:
        return latest
    if expected_state and postmortem.state not in (expected_state, PostmortemState.DRAFT):
        raise ApplicationError(
            f"The post-mortem was {postmortem.state} while you were editing. No revision was created. Try again to "
            "return it to draft.",
            state=postmortem.state,
        )

    generated_fields = [name for name in _list_generated_fields(latest) if name not in changed_fields]
    if needs_refresh:
        charts.archive_error_rates(postmortem.incident)
        draft = build_initial_content(postmortem.incident)
        content |= {name: draft[name] for name in generated_fields}
    author = latest.author if SECTION_TITLES.keys().isdisjoint(changed_fields) else writer or by
    revision = _create_revision(postmortem, latest.number + 1, author, content, generated_fields=generated_fields)
    _return_to_draft(postmortem)
    changed_titles = ", ".join(SECTION_TITLES.get(name, "Timeline").lower() for name in changed_fields)
    record_event(
        events.REVISED,
        postmortem,
        by=by,
        incident=postmortem.incident_id,
        number=revision.number,
        what=changed_titles or "incident details",
    )
    return revision


def _list_generated_fields(revision: PostmortemRevision) -> list[str]:
    """Return the content fields that no author has edited."""
    if revision.generated_fields is not None:
        return revision.generated_fields
    # An earlier version saved this revision without the list, so compare it with the generated first draft.
    first_draft = get_content(revision.postmortem.revisions.get(number=1))
    return [name for name, value in get_content(revision).items() if value == first_draft[name]]


def merge_changes(
    base: PostmortemRevision, latest: PostmortemRevision, changes: Mapping[str, Any], merger: Merger, by: Person
) -> dict[str, object]:
    """Return the content of `latest` with the user's changes to `base`. Raises `EditConflictError`."""
    content = merge_content(get_content(base), changes, get_content(latest), merger)
    if merger.conflicts:
        rows = [describe_conflict(conflict, latest, by) for conflict in merger.conflicts]
        remote = {conflict.path[0]: conflict.remote for conflict in merger.conflicts}
        raise EditConflictError(rows, number=latest.number, theirs=remote)
    return content | {TIMELINE_FIELD: _clean_event_numbers(latest.postmortem, content[TIMELINE_FIELD])}


def merge_content(
    base: Mapping[str, Any], changes: Mapping[str, Any], remote: Mapping[str, Any], merger: Merger
) -> dict[str, Any]:
    """Return `remote` with the user's changes to `base`. Conflicts are collected in `merger`."""
    local = {**base, **changes}
    content = {name: merger.merge(base[name], local[name], remote[name], (name,)) for name in SECTION_TITLES}
    base_events, our_events = set(base[TIMELINE_FIELD]), set(local[TIMELINE_FIELD])
    merged_events = (set(remote[TIMELINE_FIELD]) - (base_events - our_events)) | (our_events - base_events)
    return content | {TIMELINE_FIELD: sorted(merged_events)}


def describe_conflict(conflict: Conflict, latest: PostmortemRevision, viewer: Person) -> ConflictRow:
    """Attribute their text to the revision that introduced it, which may be older than `latest`."""
    name = str(conflict.path[0])
    row = ConflictRow(
        conflict.key, SECTION_TITLES[name], conflict.local, conflict.remote, "Generated from the timeline"
    )
    if name in _list_generated_fields(latest):
        return row
    revisions = latest.postmortem.revisions
    previous = revisions.exclude(**{name: conflict.remote}).latest("number")
    author = revisions.get(number=previous.number + 1).author
    return replace(row, author=author.name, is_own=author == viewer)


def _return_to_draft(postmortem: Postmortem) -> None:
    if postmortem.state != PostmortemState.DRAFT:
        transition(postmortem, PostmortemState.DRAFT)
    postmortem.reviewer = None
    postmortem.requested_reviewer = None
    postmortem.reviewed_at = None
    postmortem.published_at = None
    postmortem.save(update_fields=["state", "reviewer", "requested_reviewer", "reviewed_at", "published_at"])


@transaction.atomic
def review(postmortem: Postmortem, *, by: Person, number: int) -> Postmortem:
    """Approve and freeze revision `number`. Raises `ForbiddenError` or `ApplicationError`."""
    postmortem = lock(postmortem)
    latest = postmortem.latest_revision
    may_review(by, postmortem.incident, latest).raise_if_denied()
    require_latest(latest, number)
    require_current_facts(postmortem)
    transition(postmortem, PostmortemState.REVIEWED)
    _create_snapshot(postmortem.incident, latest)
    postmortem.reviewer = by
    postmortem.reviewed_at = timezone.now()
    postmortem.save(update_fields=["state", "reviewer", "reviewed_at"])
    approval_ids = [str(approval.request.pk) for _, approval in list_approvals(postmortem.incident)]
    record_event(
        events.REVIEWED, postmortem, by=by, incident=postmortem.incident_id, number=number, approval_ids=approval_ids
    )
    return postmortem


@transaction.atomic
def publish(postmortem: Postmortem, *, by: Person, number: int) -> Postmortem:
    """Publish the postmortem internally. Raises `ForbiddenError`, or `ApplicationError` if it needs a review."""
    postmortem = lock(postmortem)
    may_lead(by, postmortem.incident).raise_if_denied()
    require_latest(postmortem.latest_revision, number)
    require_current_facts(postmortem)
    if postmortem.state == PostmortemState.DRAFT and may_self_approve(by):
        postmortem = review(postmortem, by=by, number=number)
    transition(postmortem, PostmortemState.PUBLISHED)
    postmortem.published_at = timezone.now()
    postmortem.save(update_fields=["state", "published_at"])
    record_event(events.PUBLISHED, postmortem, by=by, incident=postmortem.incident_id, number=number)
    return postmortem


def require_current_facts(postmortem: Postmortem) -> None:
    if is_out_of_date(postmortem):
        raise ApplicationError(
            "The incident has changed since this revision. Nothing was changed. Save a new revision and have it "
            "reviewed.",
            code="postmortem_out_of_date",
        )
    if postmortem.incident.resolved_at is None:
        raise ApplicationError(
            "The incident was reopened. Nothing was changed. Resolve it, then save a new revision.",
            state=postmortem.incident.state,
        )


def _create_snapshot(incident: Incident, revision: PostmortemRevision) -> None:
    release_times = get_release_times(incident, revision.get_selected_events())
    ReviewSnapshot.objects.create(
        organisation_id=incident.organisation_id,
        revision=revision,
        time_zone=get_organisation_time_zone(incident.organisation).key,
        metrics_table=render_metrics_table(incident),
        public_sections=build_public_sections(incident, revision),
        charts=charts.CHARTS_JSON.dump_python(charts.build_charts(incident), mode="json"),
        release_times=RELEASE_TIMES_JSON.dump_python(release_times, mode="json"),
    )


def lock(postmortem: Postmortem) -> Postmortem:
    """Lock and reload the postmortem. Its incident is locked too, so that a concurrent correction has to wait."""
    Incident.objects.select_for_update(no_key=True).get(pk=postmortem.incident_id)
    queryset = Postmortem.objects.select_for_update(of=("self",)).select_related("incident")
    return queryset.get(pk=postmortem.pk)


def require_latest(latest: PostmortemRevision, number: int) -> None:
    if latest.number != number:
        raise ApplicationError(
            f"The post-mortem was edited after you opened it. Nothing was changed. Review revision {latest.number}.",
            number=latest.number,
        )


def clean_changes(postmortem: Postmortem, changes: Mapping[str, Any]) -> dict[str, object]:
    cleaned: dict[str, object] = {
        name: clean_multiline_text(changes[name], name, limit=MAX_TEXT_LENGTH, required=False)
        for name in SECTION_TITLES
        if name in changes
    }
    if TIMELINE_FIELD in changes:
        cleaned[TIMELINE_FIELD] = _clean_event_numbers(postmortem, changes[TIMELINE_FIELD])
    return cleaned


def _clean_event_numbers(postmortem: Postmortem, numbers: Sequence[int]) -> list[int]:
    are_in_range = all(0 < number < 2**63 for number in numbers)  # a positive Postgres bigint
    if len(numbers) > timeline_selection.MAX_EVENTS or not are_in_range:
        raise InvalidInputError(
            f"Select at most {timeline_selection.MAX_EVENTS} events, using valid sequence numbers.",
            field="timeline_events",
        )
    events = IncidentHistory(postmortem.incident).selectable_events
    known_numbers = {event.seq for event in events.filter(seq__in=numbers)}
    if unknown_numbers := sorted(set(numbers) - known_numbers):
        raise InvalidInputError(
            f"Event {unknown_numbers[0]} does not belong to this incident.", field="timeline_events"
        )
    return sorted(set(numbers))


def _create_revision(
    postmortem: Postmortem, number: int, author: Person, content: Mapping[str, Any], *, generated_fields: list[str]
) -> PostmortemRevision:
    return PostmortemRevision.objects.create(
        organisation_id=postmortem.organisation_id,
        postmortem=postmortem,
        number=number,
        author=author,
        event_seqs=content[TIMELINE_FIELD],
        generated_fields=generated_fields,
        **{name: content[name] for name in SECTION_TITLES},
    )


def get_content(revision: PostmortemRevision) -> dict[str, object]:
    """Return the section texts and the selected events, keyed by their form field names."""
    return {**{name: getattr(revision, name) for name in SECTION_TITLES}, TIMELINE_FIELD: revision.event_seqs}
