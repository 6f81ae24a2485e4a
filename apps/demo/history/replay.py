"""Replays the history of the demo's main organisation through the lifecycle functions, with backdated clocks.

Every trigger stays enabled. Audit events therefore have a past `occurred_at`, while their `recorded_at` and the
`cast_at` of votes, which Postgres sets, show when the demo was seeded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, time, timedelta
from functools import partial
from hashlib import sha256
from typing import Any, NamedTuple
from uuid import UUID

from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.demo.history import alerts, data, services
from apps.demo.history.clock import backdated
from apps.demo.history.rollbacks import PLAYBOOK, replay_group, replay_rollback
from apps.demo.history.verification import Outage, verify_release
from apps.deployments.models import Environment, VerificationState
from apps.drills import lifecycle as drills
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.models import Playbook
from apps.postmortems import lifecycle as postmortems
from apps.providers.models import Connection
from apps.releases.marking import mark_unfit
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.registration import register_deployment
from apps.status_pages.models import Update
from apps.status_pages.updates import NOT_SCHEDULED
from apps.status_pages.updates import lifecycle as updates
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import ignoring_events
from apps.timeline.models import Visibility
from rollback_portal.simulators import Simulators

MINUTE = timedelta(minutes=1)
MAX_OUTAGE_DELAY = 10 * MINUTE  # an incident that starts this soon after a release is caused by it


class ScheduledAction(NamedTuple):
    timestamp: datetime
    action: Callable[[datetime], None]


class HistoryReplay:
    """Creates the services in `data`, then replays its releases, incidents and drills in chronological order."""

    alert_source: Connection  # created by `run`

    def __init__(self, portal: Environment, people: Mapping[str, Person]) -> None:
        """`portal` is the production environment of the demo's main service. `people` is keyed by role slug."""
        self.portal = portal
        self.people = people
        self.organisation = portal.organisation
        self.commander = people["incident-commander"]
        self.now = timezone.localtime(timezone=get_organisation_time_zone(self.organisation))
        self.environment_ids = {(portal.service.slug, portal.name): portal.pk}
        # {environment ID: {version: the deployment at the simulated hosting provider}}
        self.hosted_deployments: dict[UUID, dict[str, Any]] = {}
        self.schedule: list[ScheduledAction] = []

    def run(self, simulators: Simulators) -> None:
        """Replay everything. Calls the simulators, so it must run outside a transaction."""
        self._create_services(simulators)
        monitored_environments = Environment.objects.filter(organisation=self.organisation, name=services.MAIN_REGION)
        self.alert_source = alerts.connect_alert_source(monitored_environments, self.people["admin"])
        for release in data.RELEASES:
            self.schedule.append(ScheduledAction(self._get_time(release), partial(self._release, release)))
        for incident in data.INCIDENTS:
            self.schedule.append(ScheduledAction(self._get_time(incident), partial(self._start_incident, incident)))
        for drill in data.DRILLS:
            self.schedule.append(ScheduledAction(self._get_time(drill), partial(self._hold_drill, drill)))
        with ignoring_events(self.organisation.pk), _allow_old_targets(simulators):
            while self.schedule:  # an incident schedules its own resolution and post-mortem
                self.schedule.sort(key=lambda scheduled: scheduled.timestamp)
                timestamp, action = self.schedule.pop(0)
                action(timestamp)
            alerts.deliver(self.alert_source, alerts.UNMATCHED_ALERT, self.now - 35 * MINUTE)

    def _get_time(self, entry: data.PastRelease | data.PastIncident | data.PastDrill) -> datetime:
        day = self.now.date() - timedelta(days=entry.days_ago)
        return datetime.combine(day, time.fromisoformat(entry.time), self.now.tzinfo)

    def _get_environments(self, entry: data.PastRelease | data.PastIncident) -> list[Environment]:
        """Return the environments that the entry's service had at the time, its main region first."""
        environments = Environment.objects.select_related("service", "live")
        return [environments.get(pk=self.environment_ids[entry.service, region]) for region in _list_regions(entry)]

    def _create_services(self, simulators: Simulators) -> None:
        """Create a production environment for each service and region, with its releases at the simulated host."""
        specs = {spec.slug: spec for spec in data.SERVICES}
        main_regions = [(slug, services.MAIN_REGION) for slug in specs]
        extra_regions = [(region.service, region.name) for region in data.REGIONS]
        for slug, region in main_regions + extra_regions:
            releases = [self._serialize_release(release) for release in _list_releases(slug, region)]
            environment, hosted = services.create_production(specs[slug], region, self.portal, simulators, releases)
            self.environment_ids[slug, region] = environment.pk
            self.hosted_deployments[environment.pk] = hosted

    def _serialize_release(self, release: data.PastRelease) -> dict[str, object]:
        """Return the release in the simulators' format, with a made-up short commit hash."""
        return {
            "version": release.version,
            "commit": sha256(release.summary.encode()).hexdigest()[:7],
            "author": self.people[release.author].name,
            "age": self.now.timestamp() - self._get_time(release).timestamp(),
            "message": release.summary,
        }

    def _release(self, release: data.PastRelease, timestamp: datetime) -> None:
        for environment in self._get_environments(release):
            self._deploy(release, environment, timestamp)

    def _deploy(self, release: data.PastRelease, environment: Environment, timestamp: datetime) -> None:
        hosted = self.hosted_deployments[environment.pk][release.version]
        _verify_restored_release(environment)  # a fix can replace it before the incident is resolved
        with backdated(timestamp):
            deployment = register_deployment(
                environment,
                by=SYSTEM,
                reference=hosted["id"],
                version=release.version,
                commit=hosted["commit"],
                author=hosted["author"],
                summary=release.summary,
                deployed_at=timestamp,
                preview_reviewed=True,
                migrations=[],
            )
            # After a rollback, production is pinned and a new deployment does not go live automatically.
            if not Environment.objects.filter(live=deployment).exists():
                record_went_live(environment, deployment, by=SYSTEM, pinned=False)
        verify_release(deployment, self._find_outage(release, timestamp))
        if release.version == data.KNOWN_BAD_VERSION:
            with backdated(timestamp + timedelta(days=1)):
                mark_unfit(deployment, by=self.people[data.LEAD], reason=data.KNOWN_BAD_REASON)

    def _find_outage(self, release: data.PastRelease, released_at: datetime) -> Outage | None:
        """Return the impact of the incident that the release causes, if any."""
        for incident in data.INCIDENTS:
            started_at = self._get_time(incident)
            follows_release = released_at <= started_at < released_at + MAX_OUTAGE_DELAY
            if incident.service == release.service and follows_release:
                return Outage(started_at, incident.affected_users_percent)
        return None

    def _start_incident(self, past: data.PastIncident, started_at: datetime) -> None:
        """Declare a past incident, identify its cause, replay any rollback, and schedule its resolution and closure."""
        investigating_text, identified_text, _ = past.updates
        environment, *other_environments = self._get_environments(past)
        declared_at = started_at + past.detection_minutes * MINUTE
        with backdated(declared_at):
            incident = incidents.declare(
                self.organisation,
                by=self.commander,
                title=past.title,
                severity=past.severity,
                service=environment.service,
                environment=environment,
                started_at=started_at,
                externally_visible=True,
                affected_users_percent=past.affected_users_percent,
                environments=[ImpactChange(other) for other in other_environments],
            )
        _backdate_declaration(incident, declared_at)
        alerts.deliver(self.alert_source, alerts.build_incident_alert(incident), declared_at + MINUTE / 2)
        self._post_update(incident, investigating_text, IncidentState.INVESTIGATING, declared_at + MINUTE)

        response_minutes = past.duration_minutes - past.detection_minutes
        identified_at = declared_at + response_minutes / 6 * MINUTE  # a sixth of the way to the resolution
        with backdated(identified_at):
            incidents.identify(incident, by=self.commander, suspect=environment.live if past.rollback else None)
        self._post_update(incident, identified_text, IncidentState.IDENTIFIED, identified_at + MINUTE / 2)
        if past.rollback and other_environments:
            replay_group(incident, self.people, identified_at + MINUTE, stages=[[environment], other_environments])
        elif past.rollback:
            replay_rollback(incident, self.people, identified_at + MINUTE, past.rollback)

        resolved_at = started_at + past.duration_minutes * MINUTE
        closed_at = resolved_at + timedelta(hours=22)
        self.schedule.append(ScheduledAction(resolved_at, partial(self._resolve, incident, past)))
        self.schedule.append(ScheduledAction(closed_at, partial(self._close, incident, past)))

    def _post_update(self, incident: Incident, text: str, phase: str, timestamp: datetime) -> None:
        with backdated(timestamp):
            update = updates.post_update(
                incident,
                by=self.commander,
                audience=Visibility.PUBLIC,
                text=text,
                phase=phase,
                next_update_minutes=NOT_SCHEDULED,
            )
        Update.objects.filter(pk=update.pk).update(created_at=timestamp, routed_at=timestamp, mailed_at=timestamp)

    def _resolve(self, incident: Incident, past: data.PastIncident, timestamp: datetime) -> None:
        alerts.deliver(self.alert_source, alerts.build_incident_alert(incident), timestamp - MINUTE, fires=False)
        with backdated(timestamp):
            incidents.resolve(incident, by=self.commander)
        _, _, resolved_text = past.updates
        self._post_update(incident, resolved_text, IncidentState.RESOLVED, timestamp)
        for environment in self._get_environments(past):
            _verify_restored_release(environment)

    def _close(self, incident: Incident, past: data.PastIncident, timestamp: datetime) -> None:
        """Publish the post-mortem, if there is one, and close the incident."""
        incident.refresh_from_db()
        if past.postmortem:
            with backdated(timestamp):
                postmortem = postmortems.start(incident, by=self.commander)
            with backdated(timestamp + 50 * MINUTE):
                revision = postmortems.revise(postmortem, by=self.commander, based_on=1, changes=past.postmortem)
            with backdated(timestamp + 80 * MINUTE):
                postmortems.review(postmortem, by=self.people["technical-lead"], number=revision.number)
                postmortems.publish(postmortem, by=self.commander, number=revision.number)
        with backdated(timestamp + 90 * MINUTE):
            if past.rollback:  # using a playbook makes its review due
                playbook = Playbook.objects.get(organisation=self.organisation, slug=PLAYBOOK)
                upkeep.confirm(playbook, by=self.people[data.PARTNER])
            incidents.close(incident, by=self.commander)

    def _hold_drill(self, past: data.PastDrill, timestamp: datetime) -> None:
        playbook = Playbook.objects.get(organisation=self.organisation, slug=past.playbook)
        staging = self.portal.service.environments.get(kind="staging")
        leader = self.people[past.leader]
        with backdated(timestamp), timezone.override(timestamp.tzinfo):
            drill = drills.start(playbook, by=leader, environment=staging)
        assert drill.incident is not None
        _backdate_declaration(drill.incident, timestamp)
        with backdated(timestamp + past.duration_minutes * MINUTE):
            drills.close(drill, by=leader, outcome=past.outcome, lessons=past.lessons)
            incidents.close(drill.incident, by=self.commander)


@contextmanager
def _allow_old_targets(simulators: Simulators) -> Iterator[None]:
    """Lift Hobby's rollback limit, because past runs are planned while the host already serves the latest release."""
    plan = simulators.state("vercel")["simulation"]["plan"]
    simulators.update_settings("vercel", plan="pro")
    try:
        yield
    finally:
        simulators.update_settings("vercel", plan=plan)


def _verify_restored_release(environment: Environment) -> None:
    """Verify the live release if a rollback has queued it for another attempt."""
    if environment.live and environment.live.verification_state == VerificationState.PENDING:
        verify_release(environment.live)


def _list_releases(service_slug: str, region_name: str) -> list[data.PastRelease]:
    """Return the service's releases that the simulated hosting provider lists for a region."""
    earlier_versions = {
        region.name: region.earlier_version for region in data.REGIONS if region.service == service_slug
    }
    # A region has the releases made since it was added, and may name one earlier version that only the provider knows.
    earlier_version = earlier_versions.get(region_name)
    releases = [release for release in data.RELEASES if release.service == service_slug]
    return [
        release for release in releases if region_name in _list_regions(release) or release.version == earlier_version
    ]


def _list_regions(entry: data.PastRelease | data.PastIncident) -> list[str]:
    regions = [region for region in data.REGIONS if region.service == entry.service]
    return [services.MAIN_REGION, *(region.name for region in regions if entry.days_ago <= region.since_days_ago)]


def _backdate_declaration(incident: Incident, declared_at: datetime) -> None:
    """Set `declared_at`, which defaults to the database's time."""
    incident.declared_at = declared_at
    incident.save(update_fields=["declared_at"])
