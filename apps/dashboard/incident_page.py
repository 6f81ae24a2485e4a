"""Template context for the incident page: its shared fragments, the viewer's own fragments, and its tabs."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property, partial
from zlib import crc32

from django.db.models import Max, Q, QuerySet
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import CHECK_OFF_ITEMS
from apps.accounts.permissions import filter_by_visibility, may
from apps.checklists.pagination import PAGE_PARAM, FollowUpList, FollowUpPage
from apps.core.list_pages import ANCHOR_PARAM, update_query_string
from apps.dashboard import feed
from apps.dashboard.incident_warnings import load_warnings
from apps.dashboard.situation import Situation
from apps.deployments.models import Environment
from apps.detection.models import Alert
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import list_unconfirmed_environments
from apps.incidents.models import Incident
from apps.incidents.page import DELIVERY_KIND, Entry, get_related_info
from apps.incidents.permissions import may_declare, may_lead
from apps.paging.status import list_recent
from apps.rollbacks.outcomes import list_unassessed_ids
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update, may_write_update
from apps.status_pages.updates import get_pending, get_updates
from apps.web.requests import Request

LAZY_TABS = ("updates", "alerts", "follow-ups")
MAX_TAB_ROWS = 50


@dataclass(frozen=True)
class TabContent:
    """The contents of the tabs after Timeline. Each is queried on first use."""

    incident: Incident
    situation: Situation
    request: Request

    @cached_property
    def updates(self) -> list[Update]:
        return list(get_updates(self.incident).select_related("author")[:MAX_TAB_ROWS])

    @cached_property
    def pending_update_count(self) -> int:
        return get_pending(self.incident).count()

    @cached_property
    def alerts(self) -> list[Alert]:
        """The latest alerts. Postgres sorts those that are still firing first, because their end is null."""
        alerts = self._get_alerts().select_related("connection", "environment__service")
        return list(alerts.order_by("-ended_at", "-received_at")[:MAX_TAB_ROWS])

    @cached_property
    def alert_count(self) -> int:
        return self._get_alerts().count()

    @cached_property
    def follow_ups(self) -> FollowUpList:
        return FollowUpList.from_incident(self.incident)

    @cached_property
    def follow_up_page(self) -> FollowUpPage:
        def get_url(number: int) -> str:
            return update_query_string(self.request, **{PAGE_PARAM: number, ANCHOR_PARAM: ""}) + "#checklists"

        run_labels = {run.pk: run.reference for run in self.situation.runs}
        return self.follow_ups.get_page(self.request.GET, get_url, run_labels, timezone.now())

    @property
    def open_follow_up_count(self) -> int:
        return self.follow_ups.open_count

    def _get_alerts(self) -> QuerySet[Alert]:
        visibility = self.incident.viewer_visibility
        alerts = Alert.objects.filter(build_incident_filter(self.incident.pk, visibility=visibility))
        return filter_by_visibility(alerts, visibility)


def build_stream_context(incident: Incident, *, oldest_first: bool) -> dict[str, object]:
    """Return the context of the fragments that all viewers with the same visibility share."""
    situation = Situation(incident)
    events = feed.get_events(situation)
    latest_feed = feed.build_feed(situation, events)
    latest_seqs = events.aggregate(event=Max("seq"), delivery=Max("seq", filter=Q(kind=DELIVERY_KIND), default=0))
    return {
        "incident": incident,
        "feed": latest_feed,
        "oldest_first": oldest_first,
        "latest_seq": latest_seqs["event"],
        "state_digest": _get_state_digest(situation, latest_feed, latest_seqs["delivery"]),
    }


def build_tab_context(situation: Situation, request: Request) -> dict[str, object]:
    incident, person = situation.incident, request.person
    return {
        "incident": incident,
        "situation": situation,
        "tabs": TabContent(incident, situation, request),
        "may_check_off": partial(may, person, CHECK_OFF_ITEMS, incident),  # lazy, because a denial costs a query
        "may_lead": may_lead(person, incident),
        "may_post_update": may_post_update(person, incident),
        "now": timezone.now(),
    }


def build_viewer_context(situation: Situation, request: Request, *, include_details: bool) -> dict[str, object]:
    """Return the context of the parts of the incident page that depend on who is viewing it.

    `include_details` is False for the initial page load, after which the browser requests the details separately.
    """
    person = request.person
    return {
        **build_tab_context(situation, request),
        "warnings": load_warnings(situation, person),
        "may_write_update": may_write_update(person, situation.incident),
        "unconfirmed_environments": _list_environments_to_confirm(situation, person),
        "include_details": include_details,
        "recent_pages": list_recent(situation.incident) if include_details and situation.related_rows.has_pages else [],
        "related_info": get_related_info(situation.incident, person) if include_details else None,
    }


def _list_environments_to_confirm(situation: Situation, person: Person) -> list[Environment]:
    """Return those whose recovery only a person can confirm, unlike that of a release that failed verification."""
    environments = [row for row in list_unconfirmed_environments(situation.incident) if may_declare(person, row)]
    if not environments:
        return []
    runs = [run for run in situation.runs if run.previous and run.previous.has_failed_verification]
    unassessed_ids = list_unassessed_ids(runs)
    measured_ids = {run.environment_id for run in runs if run.pk in unassessed_ids}
    return [environment for environment in environments if environment.pk not in measured_ids]


def _get_state_digest(situation: Situation, latest_feed: feed.Feed, latest_delivery_seq: int) -> str:
    """Return a checksum of the incident's state. When it changes, browsers reload the user-specific page sections."""
    # Skip notes, so that adding one does not trigger a reload.
    rows_except_notes = [row for row in latest_feed.rows if not (isinstance(row, Entry) and row.source_note)]
    # A delivery has no row, but changes what the page says about who was paged.
    latest_change_seq = max([latest_delivery_seq, *(row.seq for row in rows_except_notes)])
    # A coordinated rollback has a state of its own, besides those of its runs in each environment.
    rollback_states = [rollback.state for rollback in situation.rollbacks]
    run_states = [run.state for run in situation.runs]
    summary = f"{latest_change_seq} {situation.incident.state} {rollback_states} {run_states}"
    return f"{crc32(summary.encode()):x}"
