"""Rule matching: all of a rule's conditions must hold, and an empty condition matches everything. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Protocol
from uuid import UUID

from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import Scope
from apps.approvals.models import Rule
from apps.approvals.rules.precedence import RuleCandidate
from apps.approvals.rules.slots import ApprovalRequirement
from apps.approvals.rules.vocabulary import (
    DESTRUCTIVE,
    ENVIRONMENT_KINDS,
    PROCEDURE_IMPACTS,
    RESTORE,
    GateApproval,
    is_additive,
)
from rollback_portal.stored_json import parse_stored

PRODUCTION = ENVIRONMENT_KINDS[0]
NON_PRODUCTION_KINDS = frozenset(ENVIRONMENT_KINDS[1:])  # any other kind is treated as production
ANY_ROLE = ""  # a `ChangeTarget` that stands for all of an environment's connections


def is_production(kind: str) -> bool:
    """Return whether this environment kind is protected as production. Unknown kinds are."""
    return kind.strip().lower() not in NON_PRODUCTION_KINDS


class ReachLike(Protocol):
    """A `Reach`, which this app cannot import: the other production environments that a run changes."""

    @property
    def scopes(self) -> set[Scope]: ...


class EnvironmentLike(Protocol):
    """An `Environment`, which this app cannot import."""

    @property
    def pk(self) -> UUID: ...

    @property
    def organisation_id(self) -> UUID: ...

    @property
    def service_id(self) -> UUID: ...

    @property
    def kind(self) -> str: ...


@dataclass(frozen=True)
class EnvironmentScope:
    """An environment as seen by rule matching, with its IDs as strings."""

    environment: str
    service: str
    kind: str

    @classmethod
    def from_environment(cls, environment: EnvironmentLike) -> EnvironmentScope:
        return cls(str(environment.pk), str(environment.service_id), environment.kind)


def get_environment_scopes(
    environment: EnvironmentLike, *, reaches_production: bool = False
) -> tuple[EnvironmentScope, ...]:
    """Return the scopes against which approval rules are matched for an environment.

    An environment of unrecognised kind is also subject to the production rules. Pass `reaches_production` if actions
    in it can change production: it is then matched only as production, whatever its kind.
    """
    scope = EnvironmentScope.from_environment(environment)
    production_scope = replace(scope, kind=PRODUCTION)
    if reaches_production or scope.kind == PRODUCTION:
        return (production_scope,)
    is_known_non_production = not is_production(scope.kind)
    if is_known_non_production:
        return (scope,)
    return (scope, production_scope)


@dataclass(frozen=True)
class Assessment:
    """A further severity and set of incident impacts whose approvers a request needs.

    `label` completes "… must approve because of". `playbook_approvers` are the playbook's own at this severity, if
    they differ by severity.
    """

    severity: str
    impacts: frozenset[str]
    label: str
    playbook_approvers: ApprovalRequirement | None = field(default=None, hash=False)


@dataclass(frozen=True)
class ChangeTarget:
    """A connection through which a run changes something, and the other production environments that this reaches.

    `connection_id` is empty in a prediction, which assumes the environment's current connection for the role.
    """

    role: str
    connection_id: str = ""
    reached: tuple[EnvironmentScope, ...] = ()

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> ChangeTarget:
        reached = tuple(parse_stored(EnvironmentScope, scope) for scope in payload["reached"])
        return parse_stored(cls, payload, reached=reached)


@dataclass(frozen=True)
class Situation:
    """The input to rule matching: request kind, severity, procedure, scopes and impacts. Empty means none.

    With `changes_production`, a second person is required unless an organisation rule waives that. `targets` and
    `revision_hash`, the playbook's content hash, are compared with the baseline. A later request about a run has
    `run_targets` instead, which only decide who counts as a colleague, since the start has passed that comparison.
    """

    kind: str
    severity: str = ""
    procedure: str = ""
    scopes: tuple[EnvironmentScope, ...] = ()
    impacts: frozenset[str] = frozenset()
    required_permission: str = APPROVE  # vote permission, unless `elevated_permission` applies
    changes_production: bool = False
    assessments: tuple[Assessment, ...] = ()
    targets: tuple[ChangeTarget, ...] = ()
    run_targets: tuple[ChangeTarget, ...] = ()
    revision_hash: str = ""
    difference_cause: str = ""  # why the resolved steps differ from the reviewed ones; completes "because of"
    is_production_presumed: bool = False  # only because a connection is not in the baseline; never stored
    requester_id: str = ""  # set wherever the requester may be someone who can neither propose nor approve
    ships_new_release: bool = False
    gate_approval: GateApproval = GateApproval.NONE

    @property
    def elevated_permission(self) -> str:
        """The special permission needed to approve a restore or destructive action in production, or "".

        The permission to approve a restore also covers any other destruction that it involves.
        """
        if self.is_production_presumed or not any(scope.kind == PRODUCTION for scope in self.scopes):
            return ""
        if RESTORE in self.impacts:
            return APPROVE_RESTORES
        return APPROVE_DESTRUCTION if DESTRUCTIVE in self.impacts else ""

    def as_json(self) -> dict[str, object]:
        """Serialize the situation for storage. "places" and "right" are legacy keys that stored requests use."""
        scopes = [vars(scope) for scope in self.scopes]
        return {
            "kind": self.kind,
            "severity": self.severity,
            "procedure": self.procedure,
            "places": scopes,
            "impacts": sorted(self.impacts),
            "right": self.required_permission,
            "changes_production": self.changes_production,
            "assessments": [{**asdict(other), "impacts": sorted(other.impacts)} for other in self.assessments],
            "targets": [asdict(target) for target in self.targets],
            "run_targets": [asdict(target) for target in self.run_targets],
            "difference_cause": self.difference_cause,
            "revision_hash": self.revision_hash,
            "requester": self.requester_id,
            "ships_new_release": self.ships_new_release,
            "gate_approval": self.gate_approval.value,
        }

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> Situation:
        """Rebuild a situation from the output of `as_json`, which uses the legacy keys "places" and "right"."""
        scopes = tuple(parse_stored(EnvironmentScope, scope) for scope in payload["places"])
        impacts = frozenset(payload["impacts"])
        # Older requests lack the remaining keys.
        assessments = tuple(
            parse_stored(Assessment, other, impacts=frozenset(other["impacts"]))
            for other in payload.get("assessments", ())
        )
        return cls(
            kind=payload["kind"],
            severity=payload["severity"],
            procedure=payload["procedure"],
            scopes=scopes,
            impacts=impacts,
            required_permission=payload["right"],
            changes_production=payload.get("changes_production", False),
            assessments=assessments,
            targets=tuple(map(ChangeTarget.from_json, payload.get("targets", ()))),
            run_targets=tuple(map(ChangeTarget.from_json, payload.get("run_targets", ()))),
            difference_cause=payload.get("difference_cause", ""),
            revision_hash=payload.get("revision_hash", ""),
            requester_id=payload.get("requester", ""),
            ships_new_release=payload.get("ships_new_release", False),
            gate_approval=GateApproval(payload.get("gate_approval", GateApproval.NONE)),
        )


def rule_matches(rule: Rule, situation: Situation) -> bool:
    """Return whether every condition of the rule holds. One matching impact or scope of several is enough."""
    if not _condition_allows(rule.kinds, situation.kind):
        return False
    if not _condition_allows(rule.severities, situation.severity):
        return False
    if not _condition_allows(rule.procedures, situation.procedure):
        return False
    if rule.impacts and situation.impacts.isdisjoint(rule.impacts):
        return False
    has_scope_condition = rule.environment_kinds or rule.service_id or rule.environment_id
    return not has_scope_condition or any(matches_scope(rule, scope) for scope in situation.scopes)


def to_candidate(rule: Rule, situation: Situation) -> RuleCandidate:
    """Convert a matching Rule to a candidate, with the flags that decide its precedence over other rules."""
    matching_impacts = situation.impacts.intersection(rule.impacts)
    action_impacts = matching_impacts & PROCEDURE_IMPACTS  # a restore, a destructive action or data loss
    is_playbook_specific = bool(rule.procedures or action_impacts)  # the rule names the playbook, or what it does
    return RuleCandidate(
        name=rule.name,
        required_approvers=rule.required_approvers,
        is_procedure_specific=is_playbook_specific,
        is_severity_specific=bool(rule.severities),
        is_restore_rule=RESTORE in action_impacts,
        is_additive=is_additive(rule.impacts),  # its approvers are required in addition to those of other rules
        severities=tuple(rule.severities),
        due_minutes=rule.due_minutes,
        expires_minutes=rule.expires_minutes,
        escalation_policy=tuple(rule.escalation_policy),
        acknowledgement_roles=tuple(rule.acknowledgement_roles),
        acknowledgement_minutes=rule.acknowledgement_minutes,
        reason=rule.reason,
        rule_id=str(rule.pk),
    )


def _condition_allows(condition: list[str], value: str) -> bool:
    return not condition or value in condition


def matches_scope(rule: Rule, scope: EnvironmentScope) -> bool:
    """Return whether the rule's service, environment and environment kinds allow the scope."""
    if rule.service_id and str(rule.service_id) != scope.service:
        return False
    if rule.environment_id and str(rule.environment_id) != scope.environment:
        return False
    return _condition_allows(rule.environment_kinds, scope.kind)
