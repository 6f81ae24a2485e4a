"""Builds an incident's history of releases and rollbacks, and ranks suspects."""

from dataclasses import dataclass

from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.health.models import ReleaseObservation
from apps.incidents.causes import PresentFailure, get_present_failure, rank_suspects
from apps.incidents.impact import ImpactChange, set_impacts
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_release import set_live
from apps.releases.tracking.live_sync import apply_host_report
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import list_recent_changes
from apps.rollbacks.planning.recent_changes import NO_CONCERN
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from tests.health.support.evidence import deploy, fail_verification, seconds_ago
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.metrics.history_builder import HistoryBuilder
from tests.support.conditions import record_stored_facts


@dataclass
class Story:
    """v2 replaced v1 an hour ago, and an incident began with it. Times are in seconds before now."""

    environment: Environment
    history: HistoryBuilder
    incident: Incident

    def deploy(self, version, ago, **fields):
        deployment = create_live_deployment(self.environment, version, ago / 60, **fields)
        self.environment.refresh_from_db()
        return deployment

    def get(self, version):
        return self.environment.deployments.get(reference=f"dpl_{version}")

    def roll_back(self, previous, target, ago, **fields):
        run = self.history.rollback(self.incident)
        times = dict.fromkeys(("approved_at", "first_call_at"), seconds_ago(ago + 10))
        releases = {"previous": self.get(previous), "target": self.get(target)}
        Rollback.objects.filter(pk=run.pk).update(finished_at=seconds_ago(ago), **times, **releases, **fields)
        set_live(self.environment, self.get(target), since=seconds_ago(ago), source="run", verifies=False)
        return run

    def verify(self, ago):
        fail_verification(self.environment, ago=ago)
        ReleaseObservation.objects.filter(live_period__ended_at=None).update(state="verified", found_regression=False)
        Deployment.objects.filter(pk=self.environment.live_id).update(verification_state="verified")
        record_stored_facts()

    def fail(self):
        fail_verification(self.environment)
        record_recoveries()

    def relapse(self):
        for recovered in (True, False):
            set_impacts(self.incident, [ImpactChange(self.environment, recovered=recovered)], by=SYSTEM)

    def report_rollout(self, serving, incoming, stuck_reason=""):
        live = LiveRelease(f"dpl_{serving}", "the test", moving_to=f"dpl_{incoming}", stuck_reason=stuck_reason)
        apply_host_report(self.environment, HostReport("Kubernetes", seconds_ago(0), live=live))
        self.environment.refresh_from_db()

    def register(self, version, ago):
        """Add a deployment that has never served."""
        return Deployment.objects.create(
            organisation_id=self.environment.organisation_id,
            service=self.environment.service,
            environment=self.environment,
            reference=f"dpl_{version}",
            version=version,
            deployed_at=seconds_ago(ago),
            confirmed=True,
        )

    def reload(self):
        self.incident = Incident.objects.with_related().get(pk=self.incident.pk)
        return self.incident

    def read(self):
        """Return the suspect's version and what a plan would store as its concern."""
        changes = get_recent_changes(self.reload())
        version = changes.suspect and changes.suspect.deployment.version
        return version, get_concern(changes)


def start_story(environment):
    history = HistoryBuilder(environment)
    deploy(environment, "v2", ago=3600)
    incident = IncidentFactory(environment=environment, started_at=seconds_ago(3590))
    Incident.objects.update(declared_at=seconds_ago(3500))
    incident.refresh_from_db()
    return Story(environment, history, incident)


def rank_suspects_at(environment, started_at):
    """Return the suspects of a failure that is detected now, and started at that time."""
    return rank_suspects(environment, PresentFailure(started_at, timezone.now()))


def list_suspects(incident):
    return rank_suspects(incident.environment, get_present_failure(incident))


def get_recent_changes(incident):
    return list_recent_changes(incident.environment, get_present_failure(incident))


def get_concern(changes):
    return changes.caution.concern if changes.caution else NO_CONCERN
