"""What is live, and what a rollback holds: written when somebody saw it, or a pipeline says so and nobody can see."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import Deployment, Environment, Pin
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable

HOST, ADDRESS, RUN, REGISTRATION = "host", "address", "run", "registration"
CLOCKS_DIFFER = timedelta(minutes=10)  # a pipeline's clock may be behind: what it released just now is the newest


@transaction.atomic
def went_live(
    environment: Environment, deployment: Deployment, *, by: Any, pinned: bool, rollback: Any = None
) -> Environment:
    """Keep that `deployment` serves the environment now, seen and not merely asked for. Twice says it once.

    `pinned` says that the gate lets no other release out from now on; otherwise an open pin ends. `rollback` is the run
    that did it. No permission is asked: this reports what happened.
    """
    environment = locked(environment)
    if deployment.environment_id != environment.pk:
        raise Unacceptable(
            "The deployment belongs to another environment.", code="unknown_reference", field="deployment"
        )
    previous = environment.live
    now = timezone.now()
    replaced = (getattr(rollback, "previous", None) or previous) if rollback else None
    if pinned and replaced and replaced.pk != deployment.pk:  # going forward pins nothing, and takes nothing back
        take_back(replaced, deployment, by=by_run(rollback))
    if rollback and not pinned:
        _give_back(environment, rollback)
    if previous == deployment and replaced and replaced.pk == environment.desired_id:
        previous = replaced  # the target served throughout; the run undid an incomplete rollout
    if previous is None or previous.pk != deployment.pk or rollback is None:
        incident = getattr(rollback, "incident_id", None)
        put_live(environment, deployment, since=now, by=RUN)
        record(
            events.WENT_LIVE, deployment, by=by, incident=incident, previous=previous or "unknown",
            **names_of(deployment),
        )  # fmt: skip
    _set_pin(environment, deployment if pinned else None, by=by, now=now, rollback=rollback)
    environment.look_at = None  # the host says at once what it makes of it
    environment.save(update_fields=["look_at"])
    return environment


def locked(environment: Environment) -> Environment:
    """Return the environment's row, fresh and locked until the end of the transaction.

    Locked first and read then: what is live, joined to the row that is waited for, would be the older one, or none.
    """
    Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def open_pin(environment: Environment) -> Pin | None:
    """Return the pin that holds the environment now, or None."""
    return environment.pins.filter(lifted_at=None).select_related("deployment").first()


def goes_live(environment: Environment, deployed_at: datetime) -> bool:
    """Say whether a registered deployment counts as live where nobody can see it: not when pinned or older."""
    if open_pin(environment):
        return False
    live = environment.live
    just_now = timezone.now() - deployed_at < CLOCKS_DIFFER
    return live is None or just_now or deployed_at >= live.deployed_at


def why_not_live(environment: Environment) -> str:
    """Say in half a sentence why a newly registered deployment is not live."""
    if pin := open_pin(environment):
        return f"; it does not go live, because new releases are blocked: production stays on {pin.deployment.version}"
    return f"; {environment.live} stays live, which is newer"


def put_live(environment: Environment, deployment: Deployment, *, since: datetime, by: str) -> None:
    """Keep what is live, and `by` whose word. The caller holds the environment's row and records why.

    Whoever puts a release live that was taken back once has decided about it anew.
    """
    environment.live, environment.live_since = deployment, since
    environment.live_by, environment.live_seen_at = by, timezone.now()
    environment.desired, environment.stuck_reason = None, ""  # the host reports it again if it still applies
    environment.save(update_fields=["live", "live_since", "live_by", "live_seen_at", "desired", "stuck_reason"])
    deployment.served_at, deployment.taken_back_by = deployment.served_at or since, ""
    deployment.went_live_at = since
    deployment.save(update_fields=["served_at", "went_live_at", "taken_back_by"])


def take_back(previous: Deployment, target: Deployment, *, by: str) -> None:
    """Write on what was live, and on every release between it and the target, who rolled it back, and when."""
    between = Q(deployed_at__gt=target.deployed_at, deployed_at__lte=previous.deployed_at)
    gone = target.environment.deployments.filter(Q(pk=previous.pk) | between, taken_back_by="").exclude(pk=target.pk)
    when = timezone.now().astimezone(ZoneInfo(target.organisation.time_zone))
    gone.update(taken_back_by=f"{by} on {when:%-d %b, %H:%M %Z}")


def by_run(rollback: Any) -> str:
    """Return how a release says which run took it back."""
    return f"{rollback.reference} because of {rollback.incident.reference}"


def names_of(deployment: Deployment) -> dict[str, Any]:
    """Return the names that sentences about a deployment use."""
    environment = deployment.environment
    return {
        "version": deployment.version,
        "service": environment.service.name,
        "environment": environment.name,
    }


def _give_back(environment: Environment, rollback: Any) -> None:
    """Take the mark off every release that the run had taken back: it was undone."""
    marked = environment.deployments.filter(taken_back_by__startswith=by_run(rollback))
    marked.update(taken_back_by="")


def _set_pin(environment: Environment, deployment: Deployment | None, *, by: Any, now: datetime, rollback: Any) -> None:
    pin = open_pin(environment)
    if pin and deployment and rollback and pin.rollback_id == rollback.pk and pin.deployment_id == deployment.pk:
        return
    incident = getattr(rollback, "incident_id", None)
    if pin:
        pin.lifted_at = now
        pin.save(update_fields=["lifted_at"])
    if deployment:
        Pin.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            deployment=deployment,
            rollback_id=getattr(rollback, "pk", None),
            since=now,
        )
        record(events.HELD, environment, by=by, incident=incident, **names_of(deployment))
    elif pin:
        record(events.UNPINNED, environment, by=by, incident=incident, **names_of(pin.deployment))
