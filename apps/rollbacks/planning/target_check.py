"""Asks the host about a plan's target before anybody is asked to approve it. Call it outside transactions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any

from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.deployments.production.host import ask_host
from apps.deployments.production.live_status import state
from apps.deployments.targets import candidates
from apps.timeline.exceptions import Unacceptable

SOON = timedelta(days=7)  # a target that is deleted within this time is no place to stay


def refuse_gone(environment: Environment, target: Deployment, kind: str, steps: Sequence[Mapping[str, Any]]) -> None:
    """Raise Unacceptable where the plan would go back to a release that its host cannot serve any more.

    What one goes forward to may still be built.
    """
    if kind != "rollback" or not any(step.get("serves_traffic") for step in steps):
        return
    usable, why = candidates.look_up(target, ask_host(environment))
    if usable is False:
        raise Unacceptable(
            f"{target.version} cannot be served any more. {why} Nobody was asked and nothing was changed. "
            "Choose another release.",
            field="target",
            code="target_gone",
        )


def refuse_unexplained(target: Deployment, reason: str) -> None:
    """Raise Unacceptable where a release that was rolled back is chosen without a word why."""
    if target.taken_back_by and not reason:
        raise Unacceptable(
            f"{candidates.why_taken_back(target)} Nobody was asked. Say why it is right now, or choose another one.",
            field="reason",
            code="taken_back",
        )


def warnings_about(environment: Environment, target: Deployment, kind: str, reason: str) -> list[dict[str, str]]:
    """Return what those who approve should know of the target, and of what is live."""
    taken_back = candidates.why_taken_back(target)
    told = [f"{taken_back} It is chosen all the same: {reason}" if taken_back and reason else taken_back]
    host = ask_host(environment)
    hosted = host.listed.get(target.reference) if host else None
    if host and hosted and hosted.served_production is False and kind == "rollback":
        told.append(f"{host.host} says that {target.version} has never served production.")
    if host and host.refuses(target.reference) and kind == "rollback":
        told.append(f"{host.host} does not offer {target.version} for a rollback and may refuse it.")
    if host and hosted and hosted.expires_at and hosted.expires_at - timezone.now() < SOON:
        told.append(f"{host.host} deletes {target.version} on {hosted.expires_at:%-d %b at %H:%M} UTC.")
    if stuck := environment.stuck_release:
        told.append(f"The rollout of {stuck.version} is stuck. {environment.stuck_reason}")
    told += [f"What is live is in doubt. {doubt}" for doubt in state(environment).doubts]
    return [{"level": "warning", "text": text} for text in told if text]
