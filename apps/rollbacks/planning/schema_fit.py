"""Judges whether the older code can run on today's database.

A rollback takes back the code of several releases at once while their migrations stay, so each migration is judged.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

from django.db.models import Q

from apps.approvals.rules.seats import listed
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition.approval_rule import is_restore
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.definition.vocabulary import Kind, OnFailure
from apps.playbooks.documents.placeholders import literal

ADDITIVE = "additive"

# Plans stored without a "schema" key show a newer migration only by this sentence. Stored plans are immutable, so the
# constant must keep this wording even if the planner's changes.
LEGACY_SCHEMA_NOTE = "The database stays"


class Fit(StrEnum):
    """Whether the old code fits: it does, after a step that changes the database, or nobody can make it fit."""

    SAFE = "safe"
    NEEDS_STEP = "needs_database_step"
    BLOCKED = "blocked"


@dataclass(frozen=True)
class Migrated:
    """One migration that has run since the target, with the release that brought it."""

    id: str
    version: str
    kind: str
    reversible: bool
    down: str = ""

    @property
    def fit(self) -> Fit:
        """Whether code from before it runs with it."""
        if self.kind == ADDITIVE:
            return Fit.SAFE
        return Fit.NEEDS_STEP if self.reversible else Fit.BLOCKED

    @property
    def because(self) -> str:
        """What that means, as a sentence without its subject."""
        if self.fit == Fit.SAFE:
            return "only adds, so older code does not notice it"
        if self.fit == Fit.NEEDS_STEP:
            return "removes or changes what older code reads, and can be undone"
        return "removes or changes what older code reads, and cannot be undone: write one that compensates for it"


@dataclass(frozen=True)
class Verdict:
    """The answer for one target. `steps` are the positions of the steps that change the database."""

    target: str
    migrations: tuple[Migrated, ...] = ()
    steps: tuple[int, ...] = ()

    @property
    def fit(self) -> Fit:
        """The worst of all migrations."""
        found = {one.fit for one in self.migrations}
        return next((fit for fit in (Fit.BLOCKED, Fit.NEEDS_STEP) if fit in found), Fit.SAFE)

    @property
    def is_met(self) -> bool:
        """Say whether the old code will run: it fits, or the plan changes the database as well."""
        return self.fit == Fit.SAFE or bool(self.steps)

    @property
    def because(self) -> str:
        """The whole verdict in one or two sentences."""
        if not self.migrations:
            return f"No migration has run since {self.target}, so it fits today's database."
        if self.fit == Fit.SAFE:
            count = len(self.migrations)
            since = (
                "The migration since then only adds" if count == 1 else f"All {count} migrations since then only add"
            )
            return f"{self.target} fits today's database. {since}."
        if self.steps:
            many, steps = len(self.steps) > 1, listed([str(step) for step in self.steps], "and")
            change = f"step{'s' if many else ''} {steps} of this plan change{'' if many else 's'} the database as well"
            return f"{self.target} does not fit {self._named()}; {change}."
        if self.fit == Fit.NEEDS_STEP:
            return f"{self.target} does not fit {self._named()}. It can be undone, but no step of this plan does that."
        return (
            f"{self.target} does not fit {self._named()}, and that cannot be undone. Write a migration that "
            "compensates for it, or choose a playbook that restores the database."
        )

    @property
    def loss(self) -> str:
        """What somebody must accept by name where the old code may not run; empty where it will."""
        return "" if self.is_met else f"{self.target} may fail on today's database, which stays on {self._named()}"

    def _named(self) -> str:
        breaking = [one.id for one in self.migrations if one.fit != Fit.SAFE]
        shown = breaking[:3] + ([f"{len(breaking) - 3} more"] if len(breaking) > 3 else [])
        return f"migration{'' if len(breaking) == 1 else 's'} {listed(shown, 'and')}"

    def as_json(self) -> dict[str, Any]:
        """Return it for the plan and for programs."""
        return {
            "fit": str(self.fit),
            "met": self.is_met,
            "because": self.because,
            "steps": list(self.steps),
            "migrations": [{**asdict(one), "fit": str(one.fit), "because": one.because} for one in self.migrations],
        }


def told_by(plan: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the verdict of a plan as it was approved; None where it has none: going forward, or an older plan."""
    if "schema" in plan:
        return dict(plan["schema"])
    if plan["kind"] != "rollback" or any(line.startswith(LEGACY_SCHEMA_NOTE) for line in plan["stays"]):
        return None
    return Verdict(plan["target"]["version"]).as_json()


def migrated_since(target: Deployment, live: Deployment | None) -> tuple[Migrated, ...]:
    """Return every migration that today's database has and the target does not know, newest first. One query.

    What was live later than what is live now, before an earlier rollback, has left its migrations behind as well.
    """
    return _migrations(_releases(target, live), target)


def migrated_since_each(targets: Sequence[Deployment], live: Deployment | None) -> dict[Any, tuple[Migrated, ...]]:
    """Return the same for several targets of one environment, by their keys. One query."""
    if not targets:
        return {}
    oldest = min(targets, key=lambda one: one.deployed_at)
    releases = _releases(oldest, live)
    return {
        target.pk: _migrations((one for one in releases if one.deployed_at > target.deployed_at), target)
        for target in targets
    }


def database_steps(steps: Iterable[Mapping[str, Any]]) -> tuple[int, ...]:
    """Return the positions of the planned steps that change or restore the database."""
    return tuple(
        step["position"]
        for step in steps
        if step["kind"] == "action" and is_restore(step["role"], step["action"], step["risk"])
    )


def would_change_the_database(definition: Definition) -> tuple[int, ...]:
    """Return the same for a playbook that is not planned yet, by what its steps can do."""
    return tuple(
        at
        for at, step in enumerate(definition.steps, start=1)
        if isinstance(step, ActionStep)
        and any(is_restore(step.role, step.action, str(offer.action.risk)) for offer in installed().offers(step.use))
    )


def _releases(target: Deployment, live: Deployment | None) -> list[Deployment]:
    if live is None:
        return []
    rows = Deployment.objects.filter(environment_id=target.environment_id, deployed_at__gt=target.deployed_at)
    ran = Q(deployed_at__lte=live.deployed_at) | Q(served_at__isnull=False)
    return list(rows.filter(ran).exclude(migrations=[]).order_by("-deployed_at", "-pk"))


def _migrations(releases: Iterable[Deployment], target: Deployment) -> tuple[Migrated, ...]:
    """Return each migration once, under the release that brought it first; what the target brought itself it knows."""
    known, found = {one["id"] for one in target.migrations}, {}
    for release in releases:
        for one in reversed(release.migrations):
            found[one["id"]] = Migrated(one["id"], release.version, one["kind"], one["reversible"], one.get("down", ""))
    return tuple(one for one in found.values() if one.id not in known)


USE = "tracker.create_issue"


NAME = "Track the compensating migration"


def with_issue(definition: Definition, environment: Environment, since: Sequence[Migrated]) -> Definition:
    """Return the playbook with a last step that opens the issue, where one is needed and can be opened."""
    breaking = [one for one in since if one.fit != Fit.SAFE]
    there = any(isinstance(step, ActionStep) and step.use == USE for step in definition.steps)
    if definition.kind != Kind.ROLLBACK or not breaking or there or would_change_the_database(definition):
        return definition
    return replace(definition, steps=(*definition.steps, _step(breaking))) if _can_track(environment) else definition


def _can_track(environment: Environment) -> bool:
    role = USE.partition(".")[0]
    use = environment.connections.filter(role=role).select_related("connection").first()
    return use is not None and any(offer.provider == use.connection.provider for offer in installed().offers(USE))


def _step(breaking: Sequence[Migrated]) -> ActionStep:
    role, _, action = USE.partition(".")
    lines = [
        f"- {one.id} of {one.version} {one.because}.{f' To undo it: {one.down}' if one.down else ''}"
        for one in breaking
    ]
    description = literal("\n".join(["The code went back, and the database did not:", *lines]))
    return ActionStep(
        name=NAME,
        on_failure=OnFailure.CONTINUE,
        role=role,
        action=action,
        parameters={
            "title": "Compensate the migrations that {target.version} does not fit",
            "description": f"{description}\n\n{{incident.title}}. {{incident.url}}",
            "priority": "urgent",
        },
    )
