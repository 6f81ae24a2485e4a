"""Which steps of a playbook belong to a plan, by their conditions, and why the others are left out. Asks nobody."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.playbooks.definition.conditions import CONNECTED, FACTS
from apps.playbooks.definition.playbook import ActionStep, Definition, HumanStep, Step
from apps.rollbacks.planning.wording import is_final
from apps.timeline.exceptions import Unacceptable

ABOUT_CONNECTIONS = {fact: fact.removeprefix(CONNECTED) for fact in FACTS if fact.startswith(CONNECTED)}


@dataclass(frozen=True)
class LeftOut:
    """A step that does not belong to this plan, and why, as the end of a sentence."""

    name: str
    because: str


def facts_of(
    incident: Incident, live: Deployment | None, inputs: Mapping[str, Any],
    since: Sequence[Mapping[str, Any]] | None = None, gone: TakenBack | None = None,
) -> dict[str, Any]:  # fmt: skip
    """Return what conditions may ask about. The release is the one that is live before the run.

    As soon as the target is known, `since` are the migrations of every release that goes back with it, and `gone` is
    what else they brought.
    """
    gone = gone or taken_back(live)
    migrations: Sequence[Mapping[str, Any]] = (live.migrations if live else []) if since is None else since
    connected = incident.environment.connected_roles
    return {
        "release.flags": live.flags if live else [],
        "release.env_changes": gone.env_changes,
        "release.migrations": migrations,
        "release.destructive_migrations": any(one.get("kind") == "destructive" for one in migrations),
        "release.reversible_migrations": bool(migrations) and all(one.get("reversible") for one in migrations),
        "incident.externally_visible": incident.externally_visible,
        "incident.severity": incident.severity,
        "releases.by_hand": bool(incident.environment.host_says.get("by_hand")),
        **{fact: role in connected for fact, role in ABOUT_CONNECTIONS.items()},
        **{f"inputs.{name}": value for name, value in inputs.items()},
    }


def fitted(definition: Definition, facts: Mapping[str, Any]) -> tuple[Definition, list[LeftOut]]:
    """Return the playbook with the steps that belong here, and what was left out."""
    left_out = [
        LeftOut(step.name, _why_not(step, facts) or f"“{step.turns_off}” is not turned on")
        for step in (definition.steps[at] for at in sorted(_absent(definition.steps, facts)))
    ]
    return narrowed(definition, facts), left_out


def narrowed(definition: Definition, facts: Mapping[str, Any]) -> Definition:
    """Return the playbook with the steps that belong here."""
    absent = _absent(definition.steps, facts)
    steps = tuple(step for at, step in enumerate(definition.steps) if at not in absent)
    return replace(definition, steps=steps) if absent else definition


def outlook(definition: Definition, facts: Mapping[str, Any]) -> list[tuple[Step, str]]:
    """Return every step, and why it would be left out as things stand; nothing where it belongs."""
    fitting, left_out = fitted(definition, facts)
    because = iter(left_out)
    kept = {id(step) for step in fitting.steps}
    return [(step, "" if id(step) in kept else next(because).because) for step in definition.steps]


def refuse_idle(whole: Definition, steps: Iterable[Step], left_out: Sequence[LeftOut]) -> None:
    """Refuse a plan of which nothing is left but looking and telling. Raises Unacceptable."""
    if any(_acts(step) for step in steps) or not any(_acts(step) for step in whole.steps):
        return
    why = "; ".join(f"“{one.name}”, because {one.because}" for one in left_out)
    raise Unacceptable(
        f"{whole.name} would change nothing here. Skipped: {why}. Choose another playbook.", field="playbook"
    )


def refuse_lasting(steps: Sequence[Mapping[str, Any]]) -> None:
    """Refuse planned steps that turn on what could stay on when the run ends. Raises Unacceptable."""
    for step in steps:
        on, off, name = step.get("turns_on"), step.get("turns_off"), f"Step {step['position']}"
        if on and not any(later.get("turns_off") == on for later in steps if later["position"] > step["position"]):
            raise Unacceptable(
                f"{name} turns “{on}” on, and no later step turns it off. Add one to the playbook.", field="playbook"
            )
        if off and (is_final(step) or "approvals" in step):
            raise Unacceptable(
                f"{name} turns “{off}” off whatever becomes of the run, so it can neither destroy anything nor wait "
                "for people. Change it in the playbook.",
                field="playbook",
            )


def as_plan(left_out: Iterable[LeftOut]) -> dict[str, Any]:
    """Return the plan's member about it; empty where everything belongs, so that such a plan keeps its hash."""
    said = [asdict(one) for one in left_out]
    return {"left_out": said} if said else {}


def _absent(steps: Sequence[Step], facts: Mapping[str, Any]) -> set[int]:
    """Return the places of the steps that do not belong.

    What is turned on is turned off again: the step for it belongs to the plan just as the one that turns it on does.
    """
    absent = {at for at, step in enumerate(steps) for condition in step.only_if if not condition.holds(facts)}
    turned_on = {step.turns_on for at, step in enumerate(steps) if at not in absent}
    for name in {step.turns_on for step in steps} - {""}:
        closing = {at for at, step in enumerate(steps) if step.turns_off == name}
        if name not in turned_on:
            absent |= closing
        elif closing <= absent:
            absent -= closing
    return absent


def _acts(step: Step) -> bool:
    return isinstance(step, HumanStep) or (isinstance(step, ActionStep) and not step.is_message)


def _why_not(step: Step, facts: Mapping[str, Any]) -> str:
    return " and ".join(_opposites(step, facts))


def _opposites(step: Step, facts: Mapping[str, Any]) -> Iterator[str]:
    """Yield what is so instead of each condition that does not hold."""
    for condition in step.only_if:
        if not condition.holds(facts):
            yield replace(condition, negated=not condition.negated).in_words()


@dataclass(frozen=True)
class TakenBack:
    """Changed settings and named losses of the releases that go back, of the newest one first."""

    env_changes: tuple[str | Mapping[str, Any], ...] = ()
    losses: tuple[str, ...] = ()


def taken_back(live: Deployment | None, target: Deployment | None = None) -> TakenBack:
    """Return what goes back from what is live to the target; as long as that is not known, what the live one brought.

    Flags are not among it: an older release's may have been dealt with, or deleted, long since. One query where there
    is a target.
    """
    if live is None:
        return TakenBack()
    releases = [live]
    if target is not None:
        since = Deployment.objects.filter(environment_id=live.environment_id, deployed_at__gt=target.deployed_at)
        releases += since.filter(deployed_at__lte=live.deployed_at).exclude(pk=live.pk).order_by("-deployed_at", "-pk")
    return TakenBack(
        env_changes=tuple(change for one in releases for change in one.env_changes),
        losses=tuple(dict.fromkeys(str(loss) for one in releases for loss in one.losses)),
    )
