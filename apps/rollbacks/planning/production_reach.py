"""Whether a run changes production, judged by what it reaches and not by what its environment is called."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from apps.approvals.rules.matching import is_production
from apps.approvals.rules.seats import listed
from apps.deployments.connection_roles import ONLY_TELL, ROLES
from apps.deployments.models import Environment
from apps.deployments.production.reach import reached_by
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.timeline.exceptions import Refused
from rollback_portal.sdk.contract import Risk

SWITCHES = frozenset({"flags_off", "flags_on"})  # safe to do, and yet customers see something else then
FREE = "http"  # the provider whose requests can change anything, in whatever role it is connected


def roles_in_production(environment: Environment) -> frozenset[str]:
    """Return the roles through which a run in this environment acts on production.

    In production itself these are all. Elsewhere it is whatever acts on an account or project that a production
    environment of the organisation uses as well, or once did, by the same connection or by another one.
    """
    return frozenset(ROLES) if is_production(environment.kind) else frozenset(reached_by(environment))


def changes(steps: Iterable[Mapping[str, Any]], roles: frozenset[str]) -> bool:
    """Say whether planned steps change something through one of these roles."""
    return any(
        step["role"] in roles and _changes(step["role"], step["provider"], step["action"], step["risk"])
        for step in steps
        if step["kind"] == "action"
    )


def refuse_practice(definition: Definition, environment: Environment) -> None:
    """Refuse what is only for practice, for it would change production under another name. Raises Refused."""
    if definition.only_practice:
        raise Refused(
            f"“{definition.name}” is only for practice, and in {environment} it would change what production uses as "
            "well. Nothing was done. Connect an account or project of its own first."
        )


def why_production(environment: Environment, steps: Iterable[Mapping[str, Any]]) -> list[str]:
    """Say which planned steps change production although their environment is called otherwise."""
    found: dict[str, list[int]] = {}
    for role, use in ({} if is_production(environment.kind) else reached_by(environment)).items():
        changed = [step["position"] for step in steps if changes([step], frozenset({role}))]
        found.setdefault(f"what {use.environment} {'used once' if use.once else 'uses'}", []).extend(changed)
    return [
        f"Step{'s' * (len(positions) > 1)} {listed(sorted(map(str, positions)), 'and')} in {environment} "
        f"change{'s' * (len(positions) == 1)} {what}. So this counts as a change to production."
        for what, positions in found.items()
        if positions
    ]


def will_change(definition: Definition, catalogue: Catalogue, roles: frozenset[str]) -> bool:
    """Say the same of a playbook before it is planned: by the worst that its steps can do."""
    return any(step.role in roles for step in changing(definition, catalogue))


def changing(definition: Definition, catalogue: Catalogue) -> list[ActionStep]:
    """Return the steps of a playbook that can change something that runs, wherever it runs."""
    return [
        step
        for step in definition.steps
        if isinstance(step, ActionStep)
        and any(
            _changes(step.role, offer.provider, offer.action.name, offer.action.risk)
            for offer in catalogue.offers(step.use)
        )
    ]


def _changes(role: str, provider: str, action: str, risk: str) -> bool:
    """What is safe keeps a copy or prepares something; but a flag that is turned off changes what customers see."""
    if role in ONLY_TELL and provider != FREE:
        return False
    return risk != Risk.SAFE or role == "flags" or action in SWITCHES
