"""Builds the plan of a rollback and writes it as canonical bytes: what people approve is exactly what is sent.

Reads providers, so call it outside any transaction. Changes nothing.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import UUID

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.rules.evaluation import Ruling, rule_in, somebody_must
from apps.approvals.rules.matching import Situation, places_of
from apps.deployments.models import Deployment, Environment
from apps.incidents import affected
from apps.incidents.models import Incident
from apps.playbooks.definition.approval_rule import impacts_of_steps, own_rule
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.inputs import meant
from apps.playbooks.models import Revision
from apps.providers.connections.allowed_queries import why_not_asked
from apps.rollbacks.planning import applicable_steps
from apps.rollbacks.planning.applicable_steps import LeftOut, TakenBack, taken_back
from apps.rollbacks.planning.approval_rules import name_people
from apps.rollbacks.planning.error_limit import with_limits
from apps.rollbacks.planning.production_reach import changes, refuse_practice, roles_in_production, why_production
from apps.rollbacks.planning.provider_state import Reading, look
from apps.rollbacks.planning.public_url import skip_url_checks, skipped_check_warnings
from apps.rollbacks.planning.schema_fit import Fit, Migrated, Verdict, database_steps, migrated_since, with_issue
from apps.rollbacks.planning.steps import filled, plan_stages, plan_step
from apps.rollbacks.planning.target_check import refuse_gone, warnings_about
from apps.rollbacks.planning.wording import losses_of
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.contract import Observation, Risk

FORMAT = 1


@dataclass(frozen=True)
class Wish:
    """What somebody proposes: which way, from what to what, by which revision of which playbook.

    `by_itself`: a signal proposes it in the requester's name, so somebody must agree, whatever the rules say.
    `tried_out`: nobody proposes it, and a database is asked only what a published playbook asks. `reason` says why a
    target is chosen that a rollback took back.
    """

    incident: Incident
    environment: Environment
    target: Deployment
    previous: Deployment | None
    revision: Revision
    definition: Definition
    inputs: Mapping[str, Any]
    requester: Person
    rollback_id: UUID
    by_itself: bool = False
    tried_out: bool = False
    reason: str = ""


@dataclass(frozen=True)
class Draft:
    """A finished plan before it is stored.

    `findings` are about it, {level, text}, and `seen` is what was read for each position, part by part; neither belongs
    to what is approved.
    """

    canonical: bytes
    ruling: Ruling
    losses: Sequence[str]
    confirm: str
    steps: Sequence[Mapping[str, Any]]
    findings: Sequence[Mapping[str, str]]
    seen: Mapping[int, Sequence[tuple[str, Observation]]] = field(default_factory=dict)


def plan(wish: Wish) -> Draft:
    """Return the plan for a wish. Raises Refused or Unacceptable when it cannot be planned at all."""
    since = migrated_since(wish.target, wish.previous) if wish.definition.kind == "rollback" else ()
    gone = taken_back(wish.previous, wish.target)
    wish, left_out = _fitted(wish, since, gone)
    definition, skipped_checks = skip_url_checks(wish.definition, wish.environment)
    wish = replace(wish, definition=definition)
    values = placeholder_values(wish)
    readings: list[Reading] = []
    steps = [
        plan_step(wish.environment, step, position, values, readings)
        for position, step in enumerate(wish.definition.steps, start=1)
    ]
    for reading in readings if wish.tried_out else ():
        reading.unasked = why_not_asked(wish.environment, reading.provider, reading.call, by=wish.requester)
    if not wish.tried_out:
        refuse_gone(wish.environment, wish.target, str(wish.definition.kind), steps)
    findings = [*warnings_about(wish.environment, wish.target, str(wish.definition.kind), wish.reason), *look(readings)]
    _refuse(readings)
    moves_traffic = any(step.get("serves_traffic") for step in steps)
    for warning in skipped_check_warnings(wish.environment, skipped_checks, moves_traffic=moves_traffic):
        findings.append({"level": "warning", "text": warning})
    reached = roles_in_production(wish.environment)
    in_production = changes(steps, reached)
    if in_production:
        refuse_practice(wish.definition, wish.environment)
        findings += [{"level": "warning", "text": text} for text in why_production(wish.environment, steps)]
    name_people(wish.definition, steps, environment=wish.environment, incident=wish.incident, reached=reached)
    applicable_steps.refuse_lasting(steps)
    verdict = Verdict(wish.target.version, since, database_steps(steps))
    losses = [*_losses(wish, gone, steps, values), *filter(None, [verdict.loss])]
    risky = bool(losses) or any(step.get("risk") == Risk.DESTRUCTIVE for step in steps)
    confirm = wish.environment.service.slug if risky else ""
    ruling = _ruling(wish, steps, losses, in_production)
    document = {
        **_heading(wish),
        "approvals": ruling.as_plan(),
        "losses": losses,
        "confirm": confirm,
        **({"production": {"excused_by": ruling.excused_by}} if in_production else {}),  # Postgres holds it to that
        "steps": steps,
        "stays": _what_stays(wish, gone, readings, verdict),
        **({"schema": verdict.as_json()} if since else {}),
        **applicable_steps.as_plan([*left_out, *skipped_checks]),
        **plan_stages(wish.environment, wish.definition.verification, values),
        **({"if_it_fails": wish.definition.if_it_fails} if wish.definition.if_it_fails else {}),
    }
    return Draft(canonical(document), ruling, losses, confirm, steps, findings, _seen(readings))


def _seen(readings: Sequence[Reading]) -> dict[int, list[tuple[str, Observation]]]:
    found: dict[int, list[tuple[str, Observation]]] = defaultdict(list)
    for reading in readings:
        if reading.seen:
            found[reading.said["position"]].append((reading.call.part, reading.seen))
    return found


def _fitted(wish: Wish, since: Sequence[Migrated], gone: TakenBack) -> tuple[Wish, list[LeftOut]]:
    """Return the wish with the steps that belong to it; nothing of the others is read or filled in."""
    migrations = [vars(one) for one in since] if wish.definition.kind == "rollback" else None
    facts = applicable_steps.facts_of(wish.incident, wish.previous, wish.inputs, migrations, gone)
    definition, left_out = applicable_steps.fitted(wish.definition, facts)
    applicable_steps.refuse_idle(wish.definition, definition.steps, left_out)
    definition = with_issue(with_limits(definition, wish.environment), wish.environment, since)
    return replace(wish, definition=definition), left_out


def _refuse(readings: Sequence[Reading]) -> None:
    """Refuse a plan of which a provider says that a step of it cannot be done, or that its loss cannot be told."""
    for reading in readings:
        if reading.refusals:
            raise Unacceptable(f"Step {reading.said['position']}: {' '.join(reading.refusals)}", field="playbook")


def _ruling(wish: Wish, steps: Sequence[Mapping[str, Any]], losses: Sequence[str], in_production: bool) -> Ruling:
    """Return who must agree to the start: by severity, procedure, place, and what the plan and the incident touch."""
    incident, definition, organisation = wish.incident, wish.definition, wish.requester.organisation_id
    situation = Situation(
        kind="rollback.start",
        severity=incident.severity,
        procedure=definition.slug,
        places=places_of(wish.environment, reaches_production=in_production),
        impacts=incident.impacts | impacts_of_steps(steps, losses),
        changes_production=in_production and not wish.by_itself,  # what begins by itself always needs somebody
    )
    own = own_rule(definition, wish.revision.number, incident.severity)
    return somebody_must(wish.environment, situation, own) if wish.by_itself else rule_in(organisation, situation, own)


def canonical(document: Mapping[str, Any]) -> bytes:
    """Return the one way to write a document: sorted keys, no spaces, UTF-8 (in the manner of RFC 8785)."""
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def placeholder_values(wish: Wish) -> dict[str, Any]:
    """Return every value that a playbook's texts may name. `release` and `previous` are what is live now."""
    live, target, incident = wish.previous, wish.target, wish.incident
    values: dict[str, Any] = {
        "incident.title": incident.title,
        "incident.severity": incident.severity,
        "incident.number": incident.reference,
        "incident.summary": incident.summary,
        "incident.affected": affected.in_words(incident),
        "incident.url": settings.BASE_URL + incident.get_absolute_url(),
        "service.slug": wish.environment.service.slug,
        "service.name": wish.environment.service.name,
        "environment.name": wish.environment.name,
        "environment.url": wish.environment.public_url,
        "organisation.name": wish.requester.organisation.name,
        "rollback.requester": wish.requester.name,
        "rollback.url": settings.BASE_URL + reverse("rollbacks:detail", args=[wish.rollback_id]),
        "playbook.name": wish.definition.name,
        "playbook.update_cadence_minutes": wish.definition.update_cadence_minutes,
    }
    for prefix, deployment in (("release", live), ("previous", live), ("target", target)):
        for name in ("reference", "version", "commit", "flags"):
            values[f"{prefix}.{name}"] = getattr(deployment, name) if deployment else None
    values.update({f"inputs.{name}": value for name, value in meant(wish.definition, wish.inputs).items()})
    return values


def _heading(wish: Wish) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "kind": str(wish.definition.kind),
        "organisation": str(wish.environment.organisation_id),
        "service": {"id": str(wish.environment.service_id), "slug": wish.environment.service.slug},
        "environment": {"id": str(wish.environment.pk), "name": wish.environment.name},
        "incident": {"id": str(wish.incident.pk), "severity": wish.incident.severity},
        "requester": str(wish.requester.pk),
        "playbook": {
            "slug": wish.definition.slug,
            "revision": wish.revision.number,
            "content_hash": wish.revision.content_hash,
        },
        "target": _deployment(wish.target),
        "previous": _deployment(wish.previous) if wish.previous else None,
        **({"chosen_because": wish.reason} if wish.target.taken_back_by else {}),
    }


def _deployment(deployment: Deployment) -> dict[str, str]:
    return {
        "id": str(deployment.pk),
        "reference": deployment.reference,
        "version": deployment.version,
        "commit": deployment.commit,
    }


def _losses(wish: Wish, gone: TakenBack, steps: Sequence[Mapping[str, Any]], values: Mapping[str, Any]) -> list[str]:
    named = [filled(loss.text, values, 0) for loss in wish.definition.all_losses]
    named += [loss for step in steps for loss in losses_of(step)]
    if wish.definition.kind == "rollback":
        named += gone.losses
    return list(dict.fromkeys(named))


def _what_stays(wish: Wish, gone: TakenBack, readings: Sequence[Reading], verdict: Verdict) -> list[str]:
    """Say what does not go back, out of what the releases changed and what the providers know of themselves."""
    stays: list[str] = []
    if wish.definition.kind == "rollback":
        stays += [_migration(one) for one in verdict.migrations if one.fit == Fit.SAFE or not verdict.is_met]
        stays += [
            f"The setting {_name(change)} stays as it is now; its old value is not restored"
            for change in gone.env_changes
        ]
    for reading in readings:
        stays += reading.provider.what_stays_for(reading.access, reading.call)
    return list(dict.fromkeys(stays))


def _migration(migrated: Migrated) -> str:
    if migrated.fit == Fit.SAFE:
        return f"The database stays on migration {migrated.id}, which only adds"
    return f"The database stays on migration {migrated.id}, which older code may not fit"


def _name(change: Any) -> str:
    return str(change.get("name") or change.get("key") or change) if isinstance(change, Mapping) else str(change)
