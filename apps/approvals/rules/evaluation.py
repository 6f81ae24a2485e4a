"""Who must agree to a deed, by which rule, and why, in a sentence. Reads the organisation's rules only.

Every question goes through `rule_for`. What a rule is matched against stands in `Situation`; which of several decides,
in `strictness`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import cache, partial
from types import SimpleNamespace
from typing import Any
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Role
from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import roles_that_may
from apps.approvals.models import Rule
from apps.approvals.rules.deciders import takes_part
from apps.approvals.rules.explanation import because
from apps.approvals.rules.matching import Situation, candidate_of, matches, places_of
from apps.approvals.rules.seats import seats
from apps.approvals.rules.strictness import Candidate, Decision, decide
from apps.approvals.rules.vocabulary import is_besides

EXPIRES_MINUTES = 60
DUE_MINUTES = 5
BY_ITSELF = "An automatic rollback always needs an approval"
SECOND_PERSON = "What changes production needs a second person"


@dataclass(frozen=True)
class Own:
    """What the asking thing says itself, for example a playbook, which makes it a rule of the procedure.

    `fallback`: it counts only where no rule matches. `floor`: it is the least that is ever asked, and a stricter rule
    of whatever sort decides instead.
    """

    name: str
    demand: Mapping[str, Any]
    due_minutes: int | None = None
    expires_minutes: int | None = None
    fallback: bool = False
    floor: bool = False
    told_after: tuple[str, ...] = ()
    ladder: tuple[Mapping[str, Any], ...] = ()

    def candidate(self) -> Candidate:
        """Return it as one of the rules to choose from."""
        return Candidate(
            name=self.name, demand=self.demand, of_procedure=not self.floor, own=True, fallback=self.fallback,
            due_minutes=self.due_minutes, expires_minutes=self.expires_minutes, told_after=tuple(self.told_after),
            ladder=tuple(self.ladder),
        )  # fmt: skip


@dataclass(frozen=True)
class Ruling:
    """Who must agree (`demand` is what `rules.seats` reads), until when, who is told, and why this rule decided."""

    demand: Mapping[str, Any]
    due_minutes: int | None
    expires_minutes: int
    ladder: tuple[Mapping[str, Any], ...]
    told_after: tuple[str, ...]
    told_within_minutes: int
    right: str
    name: str
    because: str
    situation: Situation
    own: Own | None = None
    considered: tuple[Candidate, ...] = ()

    def as_plan(self) -> dict[str, Any]:
        """Return what a plan freezes, so that its hash covers who must agree."""
        return {
            **self.demand,
            "due_minutes": self.due_minutes,
            "expires_minutes": self.expires_minutes,
            "ladder": [dict(rung) for rung in self.ladder],
            "told_after": list(self.told_after),
            "told_within_minutes": self.told_within_minutes,
            "right": self.right,
            "name": self.name,
            "because": self.because,
        }

    def asked(self) -> dict[str, Any]:
        """Return what `lifecycle.ask` is told of it."""
        return {
            "rule": self.as_rule(),
            "due_minutes": self.due_minutes,
            "expires_minutes": self.expires_minutes,
            "right": self.right,
            "ladder": self.ladder,
            "told_after": self.told_after,
            "told_within_minutes": self.told_within_minutes,
        }

    @property
    def nobody(self) -> bool:
        """Whether it may be done without asking anybody."""
        return not seats(self.demand)

    @property
    def excused_by(self) -> str:
        """The id of the organisation's rule that says that nobody must agree; empty where none says so."""
        return next((one.key for one in self.considered if one.excuses), "") if self.nobody else ""

    def as_rule(self) -> dict[str, Any]:
        """Return what a question keeps: the plan's words, and what it was decided by, to decide it again."""
        own = asdict(self.own) if self.own else None
        return {**self.as_plan(), "decided_by": {"situation": self.situation.as_json(), "own": own}}


def rule_for(
    organisation: Any,
    *,
    kind: str,
    severity: str = "",
    procedure: str = "",
    environment: Any = None,
    impacts: Iterable[str] = (),
    otherwise: Own | None = None,
    environments: Sequence[Any] = (),
    right: str = APPROVE,
) -> Ruling:
    """Return who must agree to a question of `kind` (one of `kinds.QUESTIONS`) in this situation.

    `organisation` is an Organisation or its key, `procedure` a playbook's slug, `environment` (or several
    `environments` at once) where it happens, `impacts` words of `kinds.IMPACTS`; `otherwise` is what the asking thing
    says itself, and `right` what a voter needs where that decides. Without any rule nobody must agree. Two queries.
    """
    there = (*environments, *([environment] if environment else []))
    places = tuple(place for each in there for place in places_of(each))
    key = getattr(organisation, "pk", organisation)
    return rule_in(key, Situation(kind, severity, procedure, places, frozenset(impacts), right), otherwise)


def rule_in(organisation_id: Any, situation: Situation, otherwise: Own | None = None) -> Ruling:
    """Return who must agree in a situation that is put together already. Costs two queries."""
    return rules_in(organisation_id, [(situation, otherwise)])[0]


def somebody_must(place: Any, situation: Situation, otherwise: Own) -> Ruling:
    """Return who must agree in `place` (an Environment) to what no person begins: somebody, where nobody had to."""
    ruling = rule_in(place.organisation_id, situation, otherwise)
    if not ruling.nobody:
        return ruling
    roles = sorted(role.slug for role in roles_that_may(place.organisation_id, APPROVE, place))
    least = Own(BY_ITSELF, {"any_of": roles, "needed": 1}, DUE_MINUTES, floor=True)
    return rule_in(place.organisation_id, situation, least)


def rules_in(organisation_id: Any, asked: Sequence[tuple[Situation, Own | None]]) -> list[Ruling]:
    """Return the same for several situations, each with what its asking thing says itself; two queries for them all."""
    kinds = {situation.kind for situation, _ in asked}
    rows = Rule.objects.filter(Q(kinds=[]) | Q(kinds__overlap=list(kinds)), organisation_id=organisation_id)
    rules, roles = list(rows.filter(active=True)), list(Role.objects.filter(organisation_id=organisation_id))
    if any(rule.demand.get("alone") for rule in rules) and takes_part(organisation_id).count() > 1:
        rules = [rule for rule in rules if not rule.demand.get("alone")]  # there is somebody else by now
    roles.sort(key=lambda role: role.slug)
    names = {role.slug: role.name for role in roles}
    approvers = cache(partial(_approvers, organisation_id))
    return [ruled(situation, own, _decided(rules, roles, situation, own, approvers), names) for situation, own in asked]


def _decided(
    rules: Sequence[Rule], roles: Sequence[Role], situation: Situation, otherwise: Own | None,
    approvers: Callable[[str, str], list[str]],
) -> Decision | None:  # fmt: skip
    matching = [candidate_of(row, situation) for row in rules if matches(row, situation)]
    if otherwise:
        matching.append(otherwise.candidate())
    decision = decide(matching)
    if decision and decision.winner.alone:
        return decision
    asked_anyway = decision is not None and decision.winner.asks and not decision.winner.besides
    if situation.right_of_its_own and not asked_anyway:
        beside = {role for rule in rules if is_besides(rule.impacts) for role in rule.demand.get("all_of", [])}
        alone = [role for role in roles if role.slug not in beside]  # whose yes is wanted besides is not enough
        decision = decide([*matching, _somebody(alone, situation.right_of_its_own)])
    asks = decision is not None and seats(decision.demand)
    if situation.changes_production and not asks and not any(one.excuses for one in matching):
        place = situation.places[0]
        decision = decide([*matching, _second_person(approvers(place.service, place.environment))])
    return decision


ALWAYS = {
    APPROVE_RESTORES: "A restore in production always needs somebody",
    APPROVE_DESTRUCTION: "What destroys something in production always needs somebody",
}


def _somebody(roles: Sequence[Role], right: str) -> Candidate:
    """Return the least that is asked about a restore, or what destroys something, in production, where neither a rule
    nor the playbook asks anybody.

    Where no role has the right to approve it, it waits for a CTO: nobody can agree until somebody is given it.
    """
    may = [role.slug for role in roles if right in role.rights] or ["cto"]
    return Candidate(ALWAYS[right], {"any_of": may, "needed": 1}, own=True)


def _approvers(organisation_id: Any, service: str, environment: str) -> list[str]:
    """Return the roles that may approve in a place. One query."""
    where = SimpleNamespace(service_id=UUID(service), environment_id=UUID(environment))
    return sorted(role.slug for role in roles_that_may(organisation_id, APPROVE, where))


def _second_person(may: list[str]) -> Candidate:
    """Return the least that is asked about a start that changes production: somebody who may approve there.

    Where nobody may, it waits for a CTO, as a restore does.
    """
    return Candidate(SECOND_PERSON, {"any_of": may or ["cto"], "needed": 1}, own=True, due_minutes=DUE_MINUTES)


def ruled(situation: Situation, otherwise: Own | None, decision: Decision | None, names: Mapping[str, str]) -> Ruling:
    """Put a decision into a ruling. Pure.

    A clock that the deciding rule does not set is the asking thing's own; the ladder is that of the strictest which has
    one, since calling people loosens nothing.
    """
    winner = decision.winner if decision else Candidate("No rule", {})
    usual = otherwise or Own("", {})
    considered = (
        (
            winner,
            *([decision.kept] if decision.kept else []),
            *decision.besides,
            *decision.milder,
            *decision.not_for_restores,
            *decision.stepped_back,
        )
        if decision
        else ()
    )
    return Ruling(
        demand=_plain(decision.demand if decision else {}),
        due_minutes=winner.due_minutes or usual.due_minutes,
        expires_minutes=winner.expires_minutes or usual.expires_minutes or EXPIRES_MINUTES,
        ladder=next((one.ladder for one in considered if one.ladder), ()),
        told_after=winner.told_after,
        told_within_minutes=winner.told_within_minutes,
        right=right_for(situation, own=winner.own),
        name=winner.name,
        because=because(decision, names),
        situation=situation,
        own=otherwise,
        considered=considered,
    )


def right_for(situation: Situation, *, own: bool) -> str:
    """Return the right that a vote needs: one of its own to restore or destroy in production.

    What a rule decides needs the right to approve; what the asking thing decides itself (`own`), the right it names.
    """
    return situation.right_of_its_own or (situation.right if own else APPROVE)


def _plain(demand: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "all_of": list(demand.get("all_of", [])),
        "any_of": list(demand.get("any_of", [])),
        "needed": int(demand.get("needed", 1)),
        **({"also": also} if (also := list(demand.get("also", []))) else {}),
    }
