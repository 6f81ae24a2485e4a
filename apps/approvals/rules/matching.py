"""When a rule matches: an empty condition matches everything, several conditions must all hold. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.approvals.rules.strictness import Candidate
from apps.approvals.rules.vocabulary import DESTRUCTIVE, ENVIRONMENT_KINDS, OF_THE_PROCEDURE, RESTORE, is_besides

PRODUCTION = ENVIRONMENT_KINDS[0]
OTHERS = frozenset(ENVIRONMENT_KINDS[1:])  # a kind with any other name is taken for production


def is_production(kind: str) -> bool:
    """Say whether an environment of this kind is guarded as production is, however its kind is written."""
    return kind.strip().lower() not in OTHERS


@dataclass(frozen=True)
class Place:
    """An environment as rules see it; its keys are texts."""

    environment: str
    service: str
    kind: str

    @classmethod
    def of(cls, environment: Any) -> Place:
        """Return the place that an Environment is."""
        return cls(str(environment.pk), str(environment.service_id), environment.kind)


def places_of(environment: Any, *, reaches_production: bool = False) -> tuple[Place, ...]:
    """Return an Environment as rules see it: as production too, where its kind is not known to be another.

    One that is of another kind and reaches production all the same is nothing but production.
    """
    place = Place.of(environment)
    production = replace(place, kind=PRODUCTION)
    if reaches_production or place == production:
        return (production,)
    return (place, production) if is_production(place.kind) else (place,)


@dataclass(frozen=True)
class Situation:
    """What is asked, how bad it is, by which procedure, where, and what it does. Empty: it has none.

    `changes_production`: one person alone must not begin it, unless a rule of the organisation says so.
    """

    kind: str
    severity: str = ""
    procedure: str = ""
    places: tuple[Place, ...] = ()
    impacts: frozenset[str] = frozenset()
    right: str = APPROVE  # what a vote needs, unless production is restored or something there destroyed
    changes_production: bool = False

    @property
    def right_of_its_own(self) -> str:
        """The right that a vote needs for what is done to production, or an empty text.

        Whoever may approve a restore there may approve what else is destroyed on the way.
        """
        if not any(place.kind == PRODUCTION for place in self.places):
            return ""
        if RESTORE in self.impacts:
            return APPROVE_RESTORES
        return APPROVE_DESTRUCTION if DESTRUCTIVE in self.impacts else ""

    def as_json(self) -> dict[str, Any]:
        """Return it for keeping."""
        places = [vars(place) for place in self.places]
        return {
            "kind": self.kind, "severity": self.severity, "procedure": self.procedure, "places": places,
            "impacts": sorted(self.impacts), "right": self.right, "changes_production": self.changes_production,
        }  # fmt: skip

    @classmethod
    def from_json(cls, kept: Mapping[str, Any]) -> Situation:
        """Return what `as_json` kept."""
        places = tuple(Place(**place) for place in kept["places"])
        impacts = frozenset(kept["impacts"])
        changes = kept.get("changes_production", False)  # questions of before do not tell
        return cls(kept["kind"], kept["severity"], kept["procedure"], places, impacts, kept["right"], changes)


def matches(rule: Any, situation: Situation) -> bool:
    """Say whether every condition of a Rule holds. One impact of several is enough, and so is one place of several."""
    return (
        _one_of(rule.kinds, situation.kind)
        and _one_of(rule.severities, situation.severity)
        and _one_of(rule.procedures, situation.procedure)
        and (not rule.impacts or not situation.impacts.isdisjoint(rule.impacts))
        and (not _is_placed(rule) or any(_is_there(rule, place) for place in situation.places))
    )


def candidate_of(rule: Any, situation: Situation) -> Candidate:
    """Return a Rule that matches, as one to choose from: of the procedure if it names one or what the deed does."""
    done = situation.impacts & OF_THE_PROCEDURE & set(rule.impacts)
    return Candidate(
        name=rule.name,
        demand=rule.demand,
        of_procedure=bool(rule.procedures or done),
        of_severity=bool(rule.severities),
        of_restore=RESTORE in done,
        besides=is_besides(rule.impacts),
        severities=tuple(rule.severities),
        due_minutes=rule.due_minutes,
        expires_minutes=rule.expires_minutes,
        ladder=tuple(rule.ladder),
        told_after=tuple(rule.told_after),
        told_within_minutes=rule.told_within_minutes,
        because=rule.because,
        alone=bool(rule.demand.get("alone")),
        key=str(rule.pk),
    )


def _one_of(condition: list[str], value: str) -> bool:
    return not condition or value in condition


def _is_placed(rule: Any) -> bool:
    return bool(rule.environment_kinds or rule.service_id or rule.environment_id)


def _is_there(rule: Any, place: Place) -> bool:
    return (
        _one_of(rule.environment_kinds, place.kind)
        and (not rule.service_id or str(rule.service_id) == place.service)
        and (not rule.environment_id or str(rule.environment_id) == place.environment)
    )
