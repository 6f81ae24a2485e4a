"""Answer a deploy pipeline: may this version go out now? Reads only."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from apps.deployments.freezes.kill_switch import scope_in_words
from apps.deployments.freezes.shared_accounts import releases_held
from apps.deployments.models import Deployment, Environment, Freeze, Service
from apps.deployments.plans import has_plan
from apps.deployments.releases import redeployment
from apps.deployments.versions import spellings

Check = Callable[[Service, Environment, str, str], list[str]]  # the strings are the version and the commit
_more: list[Check] = []


@dataclass(frozen=True)
class Verdict:
    """Whether a release may go out; every reason against it is a sentence."""

    passes: bool
    reasons: tuple[str, ...]


def gate(service: Service, environment: Environment, version: str, commit: str = "") -> Verdict:
    """Say whether `version` may be deployed, with every reason why not. `commit` is empty if unknown."""
    reasons = tuple(reason for check in (*CHECKS, *_more) for reason in check(service, environment, version, commit))
    return Verdict(not reasons, reasons)


def offer_check(check: Check) -> None:
    """Register a check of an app above this one. Called from its ready()."""
    _more.append(check)


def releases_are_allowed(service: Service, environment: Environment, version: str, commit: str) -> list[str]:
    """No freeze stops deployments here."""
    found = Freeze.objects.active().covering(environment).filter(stops="deployments").order_by("pk")
    reasons = [_stopped(freeze) for freeze in found.select_related("service", "environment__service")]
    return [*reasons, *(f"{_stopped(one.freeze)} {one.because}" for one in releases_held(environment))]


def _stopped(freeze: Freeze) -> str:
    since = f"{freeze.created_at:%Y-%m-%d %H:%M} UTC"
    return f"Releases of {scope_in_words(freeze)} are frozen since {since}: {freeze.reason}"


def its_root_cause_is_agreed_on(service: Service, environment: Environment, version: str, commit: str) -> list[str]:
    """After a rollback a version goes out again only with a fresh agreement."""
    held = redeployment.why_not(environment, version, commit)
    held = held or redeployment.why_taken_back(environment, version, commit)
    return [held] if held else []


def there_is_a_way_back(service: Service, environment: Environment, version: str, commit: str) -> list[str]:
    """Every release has a plan for going back before it goes out."""
    deployment = environment.deployments.filter(version__in=spellings(version)).order_by("-deployed_at").first()
    if has_plan(environment, deployment):
        return []
    return [
        f"There is no plan for taking {version} of {service.name} back: name a published playbook when the "
        f"deployment is registered, or publish one that fits {environment.name}."
    ]


def its_migrations_can_be_undone(service: Service, environment: Environment, version: str, commit: str) -> list[str]:
    """What a migration destroys can be undone or compensated. A release tells its migrations when it is registered."""
    called = Deployment.objects.filter(environment__service=service, version__in=spellings(version))
    known = called.order_by("-deployed_at").first()
    lost = [one for one in known.migrations if _destroys(one)] if known else []
    return [
        f"The migration {one['id']} of {version} cannot be undone. Register the release again and say under “down” how "
        "it is compensated."
        for one in lost
    ]


def _destroys(migration: Mapping[str, Any]) -> bool:
    undone = migration.get("reversible") or str(migration.get("down") or "").strip()
    return migration.get("kind") == "destructive" and not undone


CHECKS: tuple[Check, ...] = (
    releases_are_allowed, its_root_cause_is_agreed_on, there_is_a_way_back, its_migrations_can_be_undone,
)  # fmt: skip
