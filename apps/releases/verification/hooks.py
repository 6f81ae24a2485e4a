"""Lets higher apps postpone an observation, and respond to a failed one."""

from __future__ import annotations

from collections.abc import Callable

from django.db import transaction

from apps.core.hooks import HookList
from apps.deployments.models import Deployment, Environment

_blockers: HookList[Callable[[Environment], str]] = HookList("verification blocker")
_failure_handlers: HookList[Callable[[Deployment], object]] = HookList("failure handler")


def register_verification_blocker(blocker: Callable[[Environment], str]) -> None:
    """Register a function that returns what must end before a release can be observed, such as "the rollback"."""
    _blockers.append(blocker)


def find_registered_blocker(environment: Environment) -> str:
    """Return the first reason that a registered blocker gives, or ""."""
    return next(filter(None, (blocker(environment) for blocker in _blockers)), "")


def register_failure_handler(handler: Callable[[Deployment], object]) -> None:
    """Register an idempotent function that runs in the transaction that stores a live deployment's failure.

    It also runs for a regression that a failing dependency made inconclusive.
    """
    _failure_handlers.append(handler)


@transaction.atomic
def handle_failure(deployment: Deployment) -> None:
    """Run the failure handlers. Call this in the verdict's transaction, so that their work commits with it."""
    for handler in _failure_handlers:
        handler(deployment)
