"""Offers to start or restart a Compose project's containers, or says how to allow that."""

from __future__ import annotations

from django.utils import timezone

from apps.deployments.models import Environment
from apps.playbooks.definition import Operation, get_installed_catalogue
from apps.releases.tracking import get_hosting_connection
from rollback_portal.runner.recovery_protocol import ALLOW_RESTART_COMMAND

MAX_START_BUTTONS = 3
CONSENT_ADVICE = (
    "To start or restart containers from here, download runner.pyz again and run "
    f"`{ALLOW_RESTART_COMMAND}` on the server."
)


def list_stopped_services(environment: Environment) -> list[str]:
    """Return those that the runner may start now. Data stores come first, because the others need them."""
    host = environment.host_state
    if not host.is_current(timezone.now()) or host.is_switching:
        return []
    names = [service.name for service in host.restartable_services or () if not service.is_running]
    return sorted(names, key=lambda name: name not in host.store_problems)[:MAX_START_BUTTONS]


def describe_missing_consent(environment: Environment) -> str:
    """Return how to allow starts while a container has a problem and the host lacks only the consent, or ""."""
    host = environment.host_state
    if host.restartable_services is not None or host.is_in_transition or not host.is_current(timezone.now()):
        return ""
    hosting = get_hosting_connection(environment) if host.store_problems or environment.live_problem else None
    offers = get_installed_catalogue().get_actions(f"hosting.{Operation.START_SERVICE}")
    return CONSENT_ADVICE if hosting and any(offer.provider == hosting.provider for offer in offers) else ""
