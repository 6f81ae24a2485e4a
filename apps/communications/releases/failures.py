"""Delivers the reports of a failure and its end. `detection.response` decides whether and when there is one."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db.models import Q, QuerySet
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import get_scope
from apps.communications.approvals.approval_notifications import notify_approvers
from apps.communications.releases.recipients import add_fallback_recipients, filter_authorised, list_authors
from apps.communications.runner_outages import list_administrators
from apps.communications.runs import message_history as history
from apps.communications.runs.outcomes import send_quietly
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import resolve_deployment_id
from apps.detection.events import CHECKS_SIGNED_OUT, FAILURE_ENDED, FAILURE_REPORTED, SignedOutReport
from apps.detection.failed_releases.rollback_offers import may_roll_back
from apps.detection.models import Watch
from apps.detection.response import Ending, FailureEnd, FailureReport, Need
from apps.health.conditions import list_open_conditions
from apps.health.models import ConditionKind, Failure
from apps.incidents.events import RESOLVED
from apps.incidents.models import Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import enqueue, fit_subject, match_keys
from apps.notifications.people import get_mention_handles
from apps.notifications.personal_messages import (
    RecipientChannels,
    amend_unsent,
    lock_reusable,
    notify_people,
    send_direct_messages,
)
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.paging.alert_paging import send_monitor_pages
from apps.paging.failure_paging import page_for_outage
from apps.paging.lifecycle import lock_incident
from apps.paging.state_text import describe_state
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.rollbacks.diagnosis import ProblemKind
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.clock_state import is_repeating_time
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

MAX_COMPANION_AGE = timedelta(minutes=2)  # an older page or approval request does not stand in for a report
VERDICTS = (ProblemKind.FAILED_VERIFICATION, ProblemKind.DEPENDENCY_REGRESSION)
RELEASE_SUBJECTS: dict[str, str] = {
    ProblemKind.FAILED_VERIFICATION: "{}: {} failed verification",
    ProblemKind.DEPENDENCY_REGRESSION: "{}: {} was unhealthy while a dependency was failing",
    ProblemKind.STUCK_ROLLOUT: "{}: the rollout of {} stalled",
}
END_SUBJECTS: dict[str, str] = {
    Ending.RECOVERED: "{} has recovered",
    Ending.VERIFIED: "{} has recovered",
    Ending.SMOKE_TEST_PASSED: "{}: the smoke test passes again",
    Ending.ROLLED_BACK: "{} has recovered",
    Ending.RESOLVED: "{}: the incident was resolved",
}


# Eager, because the paging task runs it before a monitor's page, which can then adopt the notice.
@event_handler("announce failures", FAILURE_REPORTED, FAILURE_ENDED, eager=True)
def announce_failure(event: Event) -> None:
    environment = Environment.objects.active().select_related("service").filter(pk=event.subject_id).first()
    if environment is None:
        return
    if event.kind == FAILURE_REPORTED.name:
        FailureNotice(event, environment).send()
    else:
        _announce_end(event, environment)


@event_handler("announce signed-out checks", CHECKS_SIGNED_OUT)
def announce_signed_out(event: Event) -> None:
    """Tell those on call, because users may be locked out too, and the administrators, who can replace the headers."""
    environment = Environment.objects.active().select_related("service").filter(pk=event.subject_id).first()
    if environment is None:
        return
    report = SignedOutReport.parse(event.details)
    on_call = [shift.person for shift in list_on_call(environment.organisation_id)]
    people = filter_authorised([*on_call, *list_administrators(environment.organisation_id)], environment)
    audience = add_fallback_recipients(people, environment)
    body = f"{report.title}.\n{report.summary}\n{report.next_step}"
    key, scopes, path = report.deduplication_key, [get_scope(environment)], _get_environment_path(environment)
    kind = NotificationKind.SIGNED_OUT_CHECKS
    urgent_ids = [person.pk for person in on_call if person in people][:1]
    notify_people(
        audience,
        body,
        deduplication_key=key,
        kind=kind,
        scopes=scopes,
        subject=report.title,
        link_url=path,
        urgent_ids=urgent_ids,
    )
    text = f"{body}\n{settings.BASE_URL}{path}"
    send_direct_messages(audience, lambda person: text, deduplication_key=key, kind=kind, scopes=scopes)
    for chat in _list_chats(environment):
        enqueue(chat, text, deduplication_key=key, kind=kind, scopes=scopes)


class FailureNotice:
    """One report. For each person, it is also the approval request of the portal's proposal and the first page."""

    def __init__(self, event: Event, environment: Environment) -> None:
        report = FailureReport.parse(event.details)
        assert event.recorded_at is not None  # a handler gets only committed events
        self.event = event
        self.recorded_at = event.recorded_at
        self.environment = environment
        self.failure = environment.failures.get(pk=report.failure_id)
        self.release = _find_release(report)
        self.run = environment.rollbacks.get(pk=report.run_id) if report.run_id else None
        self.is_offered = bool(
            self.run and self.run.state == RollbackState.AWAITING_APPROVAL and not self.run.is_outdated
        )
        self.report = report
        self.state_text = describe_state(environment.pk, event.occurred_at)
        # A verdict's figures are history. Those of any other problem would repeat the state, and could be outdated.
        summary = report.summary if report.problem in VERDICTS or not self.state_text else ""
        self.body = "\n".join(filter(None, [f"{report.title.rstrip('.')}.", summary, self.state_text]))

    def send(self) -> None:
        incident = lock_incident(self.event.incident_id) if self.event.incident_id else None
        shifts = list_on_call(self.environment.organisation_id)
        on_call = filter_authorised([shift.person for shift in shifts], self.environment)
        audience = self._load_audience(on_call)
        is_urgent = self.report.is_urgent and self.failure.is_open
        urgent_ids = [person.pk for person in (on_call or self._list_responders(audience))[:1] if is_urgent]
        covered = self._join_approval_request(urgent_ids) | self._list_paged(incident)
        key, scopes = self.report.deduplication_key, [get_scope(self.environment)]
        notify_people(
            audience,
            self.body,
            deduplication_key=key,
            kind=NotificationKind.FAILURE_REPORT,
            scopes=scopes,
            subject=self.subject,
            link_url=self.path,
            urgent_ids=urgent_ids,
            phone_alert_ids=() if self.report.need == Need.CHECK else urgent_ids,
            skip=covered,
            incident=incident,
            state_text=self.state_text,
        )
        text = f"{self.body}\n{settings.BASE_URL}{self.path}"
        send_direct_messages(
            audience,
            lambda person: text,
            deduplication_key=key,
            kind=NotificationKind.FAILURE_REPORT,
            scopes=scopes,
            skip=covered,
            incident=incident,
            state_text=self.state_text,
        )
        if incident:  # in this transaction, so that no notice leaves before it has its acknowledgement link
            send_monitor_pages(incident, self.environment)
        if self.report.should_page and self.failure.is_open:
            page_for_outage(self.failure, self.report)
        self._post_in_chats(audience.people, incident)

    @property
    def subject(self) -> str:
        if self.release and self.report.problem in RELEASE_SUBJECTS:
            return fit_subject(RELEASE_SUBJECTS[self.report.problem], self.environment, self.release.version)
        if self.report.problem == ProblemKind.MET_TRIGGER:  # its title is the playbook's, and names no environment
            return fit_subject("{}: {}", self.environment, self.report.title)
        return self.report.title

    @property
    def path(self) -> str:
        if self.run:
            return self.run.get_absolute_url()
        if self.release and self.report.problem in VERDICTS:
            return reverse("detection:failed_verification", args=[self.release.pk])
        if self.report.should_page:  # the environment's own tab has no Roll back button
            return reverse("releases:service", args=[self.environment.service.slug])
        return _get_environment_path(self.environment)

    def _load_audience(self, on_call: Sequence[Person]) -> RecipientChannels:
        people = [*on_call, *(list_authors(self.release) if self.release else [])]
        if self.report.need == Need.CHECK:  # their monitors cannot act
            watches = Watch.objects.filter(environment=self.environment, ended_at=None, person__active=True)
            people += [watch.person for watch in watches]
        return add_fallback_recipients(filter_authorised(people, self.environment), self.environment)

    def _list_responders(self, audience: RecipientChannels) -> list[Person]:
        reachable = [person for person in audience.people if audience.list_labels(person)]
        return [person for person in reachable if may_roll_back(person, self.environment)] or reachable

    def _get_companions(self) -> QuerySet[Notification]:
        """Return the messages that were queued with this report."""
        if is_repeating_time():
            return Notification.objects.none()
        messages = Notification.objects.filter(organisation=self.environment.organisation_id).exclude(state="given_up")
        return messages.filter(created_at__gt=self.recorded_at - MAX_COMPANION_AGE)

    def _join_approval_request(self, urgent_ids: Sequence[UUID]) -> set[tuple[UUID, str]]:
        """Add the report to the messages about the portal's own proposal. Return the person and channel of each."""
        if self.run is None or not self.is_offered or not hasattr(self.run, "automatic_proposal"):
            return set()
        notify_approvers(self.run.approval_request)  # its own handler may not have run yet
        covered = set()
        for message in lock_reusable(self._get_companions().filter(approval_request=self.run.approval_request)):
            if message.person and filter_authorised([message.person], self.environment):
                # Both may say why the rollback did not start automatically.
                lines = [line for line in message.text.split("\n") if not line or line not in self.state_text]
                text = "\n".join([self.body, "", *lines])
                message.state_text = self.state_text if message.scope_ids == [self.environment.pk] else ""
                amend_unsent(message, subject=message.subject, text=text, urgent=message.person.pk in urgent_ids)
                covered.add((message.person.pk, message.delivery_channel))
        return covered

    def _list_paged(self, incident: Incident | None) -> set[tuple[UUID, str]]:
        """Return each person and channel that has just been paged for this, unless the report asks for more."""
        is_first = self.report.deduplication_key == self.failure.report_keys[0]
        if incident is None or not is_first or self.report.is_new_outage or self.report.need == Need.DECIDE:
            return set()
        pages = self._get_companions().filter(page__incident=incident, page__environment=self.environment)
        return {(message.person_id, message.delivery_channel) for message in pages if message.person_id}

    def _post_in_chats(self, people: Sequence[Person], incident: Incident | None) -> None:
        """Post in the environment's chats, except where the incident's alarm has just said the same."""
        alarms = Notification.objects.filter(
            kind=NotificationKind.ALERT, incident=incident, created_at__gte=self.recorded_at
        )
        mentioned_ids = [person.pk for person in people if PersonalChannel.CHAT not in person.disabled_channels]
        for chat in _list_chats(self.environment):
            if incident and alarms.filter(connection=chat).exists() and not is_repeating_time():
                continue
            enqueue(
                chat,
                f"{self.body}\n{settings.BASE_URL}{self.path}",
                deduplication_key=self.report.deduplication_key,
                kind=NotificationKind.FAILURE_REPORT,
                scopes=[get_scope(self.environment)],
                state_text=self.state_text,
                mentions=sorted(get_mention_handles(chat, mentioned_ids).values()),
            )


def _announce_end(event: Event, environment: Environment) -> None:
    """Tell everyone whose last message said that something is wrong, unless a run is about to."""
    end = FailureEnd.parse(event.details)
    if end.ending not in END_SUBJECTS:  # another failure has taken over, or nothing is known
        return
    history.lock_history(environment.organisation_id)
    failures = history.list_with_predecessors(environment.failures.get(pk=end.failure_id))
    runs = _list_runs(environment, failures)
    if runs and _will_announce_end(runs[-1], end):
        return
    messages = _get_messages(environment, failures, runs)
    people = Person.objects.filter(pk__in=messages.values("person"))
    incidents = Incident.objects.filter(pk__in=messages.values("incident"))
    resolutions = history.get_personal_messages(environment.organisation_id).filter(
        Q(incident__in=incidents) | Q(incident__in=incidents.values("merged_into")),
        kind=NotificationKind.INCIDENT_OUTCOME,
        created_at__gte=failures[-1].started_at,
    )
    informed_ids = history.list_reassured_ids(messages | resolutions, runs)
    if end.ending == Ending.RESOLVED:  # whoever resolved it knows
        resolved = Event.objects.filter(incident__in=Incident.objects.affecting(environment), kind=RESOLVED.name)
        informed_ids.add(resolved.filter(seq__lt=event.seq).newest_first().values_list("actor", flat=True).first())

    subject = fit_subject(END_SUBJECTS[end.ending], environment)
    body = f"{subject}.\n{end.summary}"
    key, path = f"failure-ended:{end.failure_id}", _get_environment_path(environment)
    scopes = [get_scope(environment)]
    send_quietly(
        [person for person in people if person.pk not in informed_ids],
        incidents.order_by("declared_at").last() or environment,
        scopes,
        lambda visibility: body,
        subject=subject,
        deduplication_key=key,
        kind=NotificationKind.FAILURE_END,
        link_url=path,
    )
    if runs and history.has_worked(runs[-1]):  # it has told the chats
        return
    posts = Notification.objects.filter(history.match_reports(failures), person=None).exclude(state="given_up")
    for chat in _list_chats(environment):
        if posts.filter(connection=chat).exists():
            text = f"{body}\n{settings.BASE_URL}{path}"
            enqueue(chat, text, deduplication_key=key, kind=NotificationKind.FAILURE_END, scopes=scopes)


def _list_runs(environment: Environment, failures: Sequence[Failure]) -> list[Rollback]:
    """Return the runs that responded to the failures, or that left the environment failing, oldest first."""
    started_at = failures[-1].started_at
    approved = environment.rollbacks.filter(approved_at__lte=failures[0].ended_at, is_unattended_drill=False)
    release_ids = {failure.release_id for failure in failures if failure.release_id}
    is_response = Q(approved_at__gte=started_at) | Q(previous__in=release_ids)
    runs = list(approved.filter(is_response).order_by("number"))
    earlier = approved.exclude(is_response).order_by("number").last()
    return [earlier, *runs] if earlier and not history.has_worked(earlier) else runs


def _will_announce_end(run: Rollback, end: FailureEnd) -> bool:
    if end.ending == Ending.ROLLED_BACK and not run.group_or_self.finished_at:
        return not history.get_sent_outcomes(run.group_or_self).exists()
    return history.is_outcome_pending(run)


def _get_messages(
    environment: Environment, failures: Sequence[Failure], runs: Sequence[Rollback]
) -> QuerySet[Notification]:
    """Return the personal messages that told people of the failures, or of what came of the runs."""
    is_related = match_keys([history.get_outcome_key(run.group_id or run.pk) for run in runs])
    is_related |= Q(kind=NotificationKind.RUN_WARNING)
    if any(failure.report_keys for failure in failures):  # otherwise the incident that paged them announces the end
        is_related |= Q(page__isnull=False) | Q(approval_request__subject_kind="plan")
    is_during = Q(scope_ids__contains=[environment.pk], created_at__gte=failures[-1].started_at)
    messages = history.get_personal_messages(environment.organisation_id)
    return messages.filter(history.match_reports(failures) | (is_during & is_related))


def is_still_signed_out(key_parts: list[str]) -> bool:
    """Return whether the environment in a message's deduplication key still has a path that is not signed in."""
    environment_id = UUID(key_parts[0])
    conditions = list_open_conditions([environment_id])[environment_id]
    return any(row.kind == ConditionKind.CONNECTION and row.subject for row in conditions)


def _find_release(report: FailureReport) -> Deployment | None:
    return Deployment.objects.filter(pk=resolve_deployment_id(report.release_id)).first() if report.release_id else None


def _list_chats(environment: Environment) -> list[Connection]:
    """Return only the environment's own chats, because members of other chats may not have access to it."""
    return [link.connection for link in environment.connections.filter(role=CHAT_ROLE).select_related("connection")]


def _get_environment_path(environment: Environment) -> str:
    return f"{reverse('releases:service', args=[environment.service.slug])}#{environment.name}"
