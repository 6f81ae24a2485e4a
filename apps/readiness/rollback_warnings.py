"""The deploy gate's warnings about rollbacks. They block nothing, because the gate cannot tell a fix from a fault.

They name the run but not its incident, which can be in another environment and can have been merged since.
"""

from __future__ import annotations

from datetime import datetime

from django.conf import settings
from django.db.models import F, Q

from apps.accounts.permissions import Visibility, get_scope
from apps.deployments.models import Deployment, Environment, Pin, RunPurpose, non_production_filter
from apps.releases.gate import is_release
from apps.releases.identity import ReleaseName, has_same_build
from apps.releases.tracking import get_active_pin
from apps.releases.verdicts import RUN_LABEL_SEPARATOR
from apps.rollbacks.models import Rollback

MAX_RECENT_RUNS = 20  # searched for the run that a mark names


def describe_active_run(run: Rollback, name: ReleaseName, internal_visibility: Visibility) -> str:
    return (
        f"The {run.purpose.noun} of {run.environment} is queued or in progress. Deploying {name} now can "
        f"interfere with it.{_link_run(run, internal_visibility)}"
    )


def list_rollback_warnings(
    environment: Environment, version: str, commit: str, visibility: Visibility, internal_visibility: Visibility
) -> list[str]:
    """State the last rollback, until another release is live.

    `visibility` limits the environments that the warning may name, and `internal_visibility` those whose runs it may.
    """
    pin = _get_current_pin(environment)
    run = environment.rollbacks.filter(pk=pin.rollback_id).first() if pin and pin.rollback_id else None
    # A revert leaves no pin, nor do most rollbacks outside the portal. They still mark the release that they replaced.
    replaced = None if run else _find_replaced_deployment(environment, includes_others=pin is None)
    if replaced:
        live_deployments = filter(None, {environment.live, replaced.environment.live})
        is_live = any(is_release(live, version, commit) for live in live_deployments)
        return [] if is_live else [_describe_mark(replaced, visibility, internal_visibility)]
    if pin is None or is_release(pin.deployment, version, commit):
        return []
    return [_describe_pin(pin, run, internal_visibility)]


def _get_current_pin(environment: Environment) -> Pin | None:
    """Return the pin, unless another release is live. It outlasts that if the host still blocks releases."""
    pin = get_active_pin(environment)
    if pin and environment.live and environment.live_since and environment.live_since > pin.since:
        return pin if environment.live == pin.deployment or has_same_build(environment.live, pin.deployment) else None
    return pin


def _find_replaced_deployment(environment: Environment, *, includes_others: bool) -> Deployment | None:
    """Return the deployment that the latest rollback replaced, if the release that it restored is still live.

    Production environments get the same code, so another one's rollback counts until this one has a later release.
    """
    is_relevant = Q(environment=environment)
    if includes_others and environment.is_production:
        is_other = ~non_production_filter("environment__") & Q(environment__archived_at=None)
        is_other &= ~Q(release=F("rolled_back_to__release"))  # only that environment's configuration was rolled back
        is_relevant |= is_other & Q(rolled_back_at__gt=environment.live_since) if environment.live_since else is_other
    is_target_live = Q(rolled_back_to=F("environment__live")) | Q(
        rolled_back_to__release=F("environment__live__release")
    )
    marked = Deployment.objects.filter(is_relevant, is_target_live, service=environment.service_id)
    marked = marked.exclude(rolled_back_by="").select_related("environment__service", "environment__live")
    return marked.order_by("-rolled_back_at").first()


def _describe_mark(replaced: Deployment, visibility: Visibility, internal_visibility: Visibility) -> str:
    environment = replaced.environment
    if not visibility.includes(get_scope(environment)):
        return "Another environment was rolled back."
    assert environment.live is not None
    summary = f"{environment} was rolled back to {environment.live.version}"
    reference, is_run_label, _ = replaced.rolled_back_by.partition(RUN_LABEL_SEPARATOR)
    if not is_run_label:
        return f"{summary} by {replaced.rolled_back_by}."
    runs = environment.rollbacks.order_by("-number")[:MAX_RECENT_RUNS]
    run = next((run for run in runs if run.reference == reference), None)
    summary += _format_time(replaced.rolled_back_at)
    return f"{summary}.{_note_drill(run)}{_link_run(run, internal_visibility)}"


def _describe_pin(pin: Pin, run: Rollback | None, internal_visibility: Visibility) -> str:
    if run is None:
        change = "pinned" if pin.is_enforced_by_provider else "rolled back"
    else:  # otherwise the run undid a rollback, or reverted its own fix
        change = "rolled back" if run.purpose is RunPurpose.ROLL_BACK else "returned"
    note = " That did not help." if pin.exempt_deployment_ids else _note_drill(run)
    summary = f"{pin.environment} was {change} to {pin.deployment.version}{_format_time(pin.since)}."
    return f"{summary}{note}{_link_run(run, internal_visibility)}"


def _note_drill(run: Rollback | None) -> str:
    return " That was a drill." if run and hasattr(run.incident, "drill") else ""


def _format_time(moment: datetime | None) -> str:
    return f" on {moment:%Y-%m-%d %H:%M} UTC" if moment else ""


def _link_run(run: Rollback | None, internal_visibility: Visibility) -> str:
    if run is None or not internal_visibility.includes(get_scope(run)):
        return ""
    return f" See {run.reference}: {settings.BASE_URL}{run.get_absolute_url()}"
