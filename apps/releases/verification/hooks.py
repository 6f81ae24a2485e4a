"""Lets higher apps postpone an observation."""

from __future__ import annotations

from collections.abc import Callable

from apps.core.hooks import HookList
from apps.deployments.models import Environment

_blockers: HookList[Callable[[Environment], str]] = HookList("verification blocker")


def register_verification_blocker(blocker: Callable[[Environment], str]) -> None:
    """Register a function that returns what must end before a release can be observed, such as "the rollback"."""
    _blockers.append(blocker)


def find_registered_blocker(environment: Environment) -> str:
    """Return the first reason that a registered blocker gives, or ""."""
    return next(filter(None, (blocker(environment) for blocker in _blockers)), "")
