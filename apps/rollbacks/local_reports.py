"""Records the rollbacks that a server's administrator ran with `runner.pyz rollback`, without the portal."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import transaction

from apps.core.locks import advisory_lock
from apps.deployments import events
from apps.deployments.models import Environment, EnvironmentConnection
from apps.deployments.services import lock_environment
from apps.incidents.models import Incident
from apps.providers.models import Runner
from apps.providers.registry import get_provider
from apps.providers.runner_environments import is_allowed
from apps.providers.runners import LocalRollbackReport, ReportedRelease
from apps.releases.tracking import apply_local_rollback
from apps.timeline.audit_log import get_subject_kind, record_event
from apps.timeline.models import Event
from rollback_portal.runner.protocol import LocalOutcome


@dataclass(frozen=True)
class RunnerActor:
    """A runner as the actor of an event. The user that it names is a server account, never a person in the portal."""

    name: str
    pk: None = None


@transaction.atomic
def record_report(runner: Runner, report: LocalRollbackReport) -> None:
    """Record a rollback that an administrator ran directly on a runner's server, bypassing the portal. Idempotent."""
    advisory_lock(f"local-rollbacks:{runner.pk}")
    if _is_recorded(runner, report):
        return
    environments = [lock_environment(environment) for environment in _list_environments(runner, report)]
    if not environments:  # record it against the runner instead
        _record_event(runner, report, environment=None, incident=None)
    for environment in environments:
        incident = Incident.objects.active().affecting(environment).order_by("-started_at").first()
        _record_event(runner, report, environment, incident)
        if report.is_rollback and report.outcome is LocalOutcome.SUCCEEDED:
            apply_local_rollback(environment, report, incident.pk if incident else None)
        environment.next_poll_at = None  # poll the host for its live release immediately
        environment.save(update_fields=["next_poll_at"])


def _is_recorded(runner: Runner, report: LocalRollbackReport) -> bool:
    return Event.objects.filter(
        organisation_id=runner.organisation_id,
        subject_kind__in=[get_subject_kind(Environment), get_subject_kind(Runner)],
        kind=events.LOCAL_ROLLBACK_REPORTED.name,
        details__contains={"runner": str(runner.pk), "report": str(report.id)},
    ).exists()


def _list_environments(runner: Runner, report: LocalRollbackReport) -> list[Environment]:
    """Return the active environments that are hosted on the runner's target (such as a Compose project) in the report.

    Only those that the runner may act on are included. They are sorted by ID, the order in which they must be locked.
    """
    assignments = EnvironmentConnection.objects.filter(
        role="hosting", connection__runner=runner, environment__archived_at=None
    )
    environments = []
    for assignment in assignments.select_related("connection", "environment__service").order_by("environment_id"):
        kind = get_provider(assignment.connection.provider).runner_kind
        target = assignment.connection.settings.get("target", "").strip()
        is_reported_target = kind == report.kind and target == report.target
        if is_reported_target and is_allowed(runner, assignment.environment.to_ref()):
            environments.append(assignment.environment)
    return environments


def _record_event(
    runner: Runner, report: LocalRollbackReport, environment: Environment | None, incident: Incident | None
) -> None:
    """Write the audit event for a rollback that an administrator ran directly on the runner's server."""
    target = f"{report.kind}.{report.target}"
    summary = f"It {report.outcome.description}."
    if report.message and report.outcome is not LocalOutcome.SUCCEEDED:
        summary += f" Result: “{report.message}”"
    if report.reason:
        summary += f" Reason: “{report.reason}”"
    record_event(
        events.LOCAL_ROLLBACK_REPORTED,
        environment or runner,
        by=RunnerActor(f"Runner “{runner.name}”"),
        incident=incident,
        occurred_at=report.to_portal_time(report.started_at),
        runner=runner.pk,
        report=report.id,
        target=target,
        scope=f"{environment.service.name} {environment.name}" if environment else target,
        server_user=report.user,
        change="rollback" if report.is_rollback else "switch",
        previous=_get_version(environment, report.previous) if report.previous else "an unknown release",
        previous_reference=report.previous.reference if report.previous else None,
        version=_get_version(environment, report.release),
        reference=report.release.reference,
        outcome=report.outcome.value,
        finished_at=report.to_portal_time(report.finished_at) if report.finished_at else None,
        reason=report.reason,
        summary=summary,
    )


def _get_version(environment: Environment | None, release: ReportedRelease) -> str:
    """Prefer the registered version, because the runner may know the release only as `latest-34ba655`."""
    if environment:
        deployment = environment.deployments.filter(reference=release.reference).order_by("-deployed_at").first()
        if deployment:
            return deployment.version
    return release.version or release.reference
