"""Chooses the release that a rollback restores by default. A user can always select another one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from functools import cached_property

from apps.accounts.permissions import Visibility
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.incidents.causes import (
    MAX_SUSPECT_AGE,
    PresentFailure,
    Suspect,
    get_failure_start,
    get_present_failure,
    rank_suspects,
)
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, PlaybookKind
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.releases.targets import (
    Target,
    TargetPage,
    explain_no_target,
    get_by_identifier,
    get_target_page,
    list_targets,
    select_default_target,
    select_proposal_target,
)
from apps.releases.verdicts import get_verdict
from apps.rollbacks.planning.cautions import Concern, check_rollouts, list_rollouts
from apps.rollbacks.planning.effects import names_own_release, needs_target
from apps.rollbacks.planning.recent_changes import RecentChanges
from apps.rollbacks.planning.restore_choice import recommend_live_restore, recommend_restore
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict
from apps.rollbacks.planning.schema_conflicts import RecommendedRollback, SchemaConflict, describe_unhandled_risk
from apps.rollbacks.planning.schema_obstacles import describe_shared_obstacle
from apps.rollbacks.planning.target_risk import TargetRisk, find_schema_verdicts, select_worst_risk
from apps.rollbacks.planning.undo import describe_repeated_mistake


class TargetPolicy(Enum):
    AUTOMATIC = auto()  # known good only, and never repeats a rollback that made things worse
    UNREVIEWED = auto()  # a request without a target. The API promises one that predates the incident.
    REVIEWED = auto()  # a person sees its status first, so it may be a fallback with no evidence of health


class RefusalCode(StrEnum):
    NO_CANDIDATE = "no_candidate"
    SUSPECTED = "suspected"
    FAILED_BEFORE = "failed_before"
    CONFIGURATION = "configuration"
    REPEATS_MISTAKE = "repeats_mistake"


@dataclass(frozen=True)
class Refusal:
    """Why there is no default target, and what to do instead."""

    code: RefusalCode
    reason: str
    remedy: str

    @property
    def message(self) -> str:
        return f"{self.reason} {self.remedy}".strip()


@dataclass(frozen=True)
class TargetChoice:
    """The result of `choose_target`. Each part is queried on first use. Reasons and risks are internal.

    `target` is the default of a request that names none. Advice follows `recommended`, which differs if the default is
    known not to fit the database.
    """

    environment: Environment
    failure: PresentFailure | None
    policy: TargetPolicy
    candidates: Sequence[Target]
    suspect: Deployment | None

    @cached_property
    def candidate(self) -> Target | None:
        """The best release, even if `refusal` says that a rollback to it would not help."""
        if self.policy is TargetPolicy.AUTOMATIC:
            return select_default_target(row for row in self._unsuspected if row.known_good)
        if self.policy is TargetPolicy.UNREVIEWED:
            return select_default_target(self._unsuspected)
        return select_proposal_target(self._unsuspected)

    @cached_property
    def refusal(self) -> Refusal | None:
        if self.candidate is None:
            return self._explain_no_candidate()
        deployment = self.candidate.deployment
        if self._ignores_configuration(deployment):
            return self._explain_configuration()
        if reason := describe_shared_obstacle(self.environment, deployment):
            remedy = "Once the cause is repaired, select a target explicitly."
            return Refusal(RefusalCode.FAILED_BEFORE, reason, remedy)
        if self.policy is TargetPolicy.AUTOMATIC and (
            reason := describe_repeated_mistake(self.environment, deployment)
        ):
            return Refusal(RefusalCode.REPEATS_MISTAKE, reason, "")
        return None

    @property
    def target(self) -> Target | None:
        return None if self.refusal else self.candidate

    @property
    def deployment(self) -> Deployment | None:
        return self.target.deployment if self.target else None

    @cached_property
    def risk(self) -> TargetRisk | None:
        """The target's worst known risk. Show it wherever the target is shown."""
        return select_worst_risk(self.environment, self.target, self._schema_verdict) if self.target else None

    @cached_property
    def schema_conflict(self) -> SchemaConflict | None:
        """Set if the best release is known not to fit the database, also after a rollback to it has failed."""
        candidate = self.candidate
        if candidate is None or (self.refusal and self.refusal.code is not RefusalCode.FAILED_BEFORE):
            return None
        # The code that is running already fits no better, so restoring its configuration adds no risk.
        if candidate.deployment.has_same_release(self.environment.rollback_source(candidate.deployment)):
            return None
        verdict = self._schema_verdict
        if verdict is None or verdict.is_satisfied:
            return None
        earlier_failure = self.refusal.reason if self.refusal else ""
        return SchemaConflict(self.environment, candidate, verdict, self._unsuspected, earlier_failure)

    @cached_property
    def recommended(self) -> RecommendedRollback | None:
        """The rollback that people are advised to propose, if there is one."""
        if conflict := self.schema_conflict:
            return conflict.recommended
        return RecommendedRollback(self.target, self.risk, schema_verdict=self._schema_verdict) if self.target else None

    @cached_property
    def restore(self) -> RecommendedRollback | None:
        """The restore that people are advised to propose if no rollback helps. Nothing selects it by default."""
        if self.environment.host_state.restore_points is None or self.failure is None:
            return None
        live = next((row for row in self.candidates if row.is_live), None)
        if live and (restore := recommend_live_restore(self.environment, live, self.failure.started_at)):
            return restore
        if self.candidate is None or self.recommended:
            return None
        if self.schema_conflict:
            return recommend_restore(self.environment, self.candidate, self.schema_conflict.risk.message)
        # If the schema is not read, only a failed rollback shows that the target may not fit.
        is_unknown = self._schema_verdict is not None and self._schema_verdict.unknown_reason
        if is_unknown and self.refusal and self.refusal.code is RefusalCode.FAILED_BEFORE:
            return recommend_restore(self.environment, self.candidate, self.refusal.reason)
        return None

    def select_rollback(self, definition: Definition) -> RecommendedRollback | None:
        """Return what a form preselects for the playbook. Without a way around a conflict, that is the default."""
        conflict = self.schema_conflict
        if conflict and conflict.rules_out(definition) and (way_around := conflict.alternative or conflict.repair):
            return way_around
        return RecommendedRollback(self.target, self.risk) if self.target else None

    def require_fitting_deployment(self, definition: Definition) -> Deployment:
        """Like `require_deployment`, for a proposal whose target no person has seen. Also refuses a schema conflict."""
        deployment, conflict = self.require_deployment(), self.schema_conflict
        if conflict and conflict.rules_out(definition):
            raise ApplicationError(describe_unhandled_risk(conflict.verdict.loss), code="schema_incompatible")
        return deployment

    def require_deployment(self) -> Deployment:
        """Return the target, or raise `ApplicationError` with the API's code for the refusal."""
        refusal = self.refusal
        if refusal is None:
            assert self.candidate is not None
            return self.candidate.deployment
        if refusal.code is RefusalCode.REPEATS_MISTAKE:
            raise ApplicationError(refusal.reason, code="made_worse")
        fallback = self._fallback if refusal.code is RefusalCode.NO_CANDIDATE else None
        details = {"fallback": {"id": str(fallback.pk), "version": fallback.version}} if fallback else {}
        raise InvalidInputError(refusal.message, code="no_known_good_target", field="target", **details)

    @cached_property
    def _schema_verdict(self) -> SchemaVerdict | None:
        assert self.candidate is not None
        return find_schema_verdicts(self.environment, [self.candidate]).get(self.candidate.deployment.pk)

    @cached_property
    def _unsuspected(self) -> list[Target]:
        return [row for row in self.candidates if not self._is_suspected(row)]

    @property
    def _fallback(self) -> Deployment | None:
        """The release that a form would preselect, for a caller who may name it."""
        fallback = select_proposal_target(self._unsuspected) if self.policy is TargetPolicy.UNREVIEWED else None
        return fallback.deployment if fallback else None

    def _is_suspected(self, target: Target) -> bool:
        """Return True for the suspect, and for a later deployment of it that changed nothing."""
        deployment, suspect = target.deployment, self.suspect
        if suspect is None or target.is_live:  # the live release is a target only to cancel another one's rollout
            return False
        is_redeployment = deployment.has_same_release(suspect) and deployment.deployed_at > suspect.deployed_at
        return deployment == suspect or (is_redeployment and not deployment.is_configuration_change)

    def _explain_no_candidate(self) -> Refusal:
        remedy = "Select a target, or mark a deployment as known good."
        if fallback := self._fallback:
            remedy = f"To use {fallback.version} anyway, specify it as the target."
        elif suspected := select_proposal_target([row for row in self.candidates if self._is_suspected(row)]):
            reason = f"{suspected.deployment.version} may be at fault, and no earlier release is known good."
            return Refusal(RefusalCode.SUSPECTED, reason, "Deploy a fix, or select a target explicitly.")
        return Refusal(RefusalCode.NO_CANDIDATE, explain_no_target(self._unsuspected), remedy)

    def _explain_configuration(self) -> Refusal:
        live = self.environment.live
        assert live is not None
        # Another change of the configuration corrects it, and so does a return to the build's earlier deployment.
        if self.suspect not in (None, live) and (live.is_configuration_change or live.has_same_release(self.suspect)):
            reason = "Only the configuration changed before the failure, and it has since been replaced."
            return Refusal(RefusalCode.CONFIGURATION, reason, "You can still select a target.")
        reason = "The configuration has changed, and no earlier one is known to be good and available."
        return Refusal(RefusalCode.CONFIGURATION, reason, "Correct the configuration, or select a target.")

    def _ignores_configuration(self, target: Deployment) -> bool:
        """Return True if the target would change the code, although only the configuration has changed."""
        live = self.environment.live
        if self.failure is None or live is None or target == live or target.has_same_release(live):
            return False
        # A restored build runs with the configuration of the deployment that it replaced.
        has_later_configuration = live.configuration and live.went_live_at != live.served_at
        if not live.is_configuration_change and not has_later_configuration:
            return False
        caution = check_rollouts(self.environment, self.failure, list_rollouts(self.environment, self.failure))
        return caution is not None and caution.concern is Concern.CONFIGURATION


def choose_target(
    environment: Environment,
    failure: PresentFailure | None = None,
    policy: TargetPolicy = TargetPolicy.REVIEWED,
    *,
    query_host: bool = False,
    candidates: Sequence[Target] | None = None,
    changes: RecentChanges | None = None,
) -> TargetChoice:
    """Return the default target for the failure or, without one, for a failure that began now.

    `query_host` calls the hosting provider, so it must be False in a transaction. Pass `candidates` and the failure's
    `changes` if they are already loaded.
    """
    if candidates is None:
        candidates = _list_candidates(environment, failure, policy, query_host=query_host)
    suspect = None
    if failure and policy is not TargetPolicy.AUTOMATIC:  # an automatic rollback blames only the live release
        first = changes.suspect if changes else next(iter(rank_suspects(environment, failure)), None)
        suspect = _get_excluded_release(failure, first)
    return TargetChoice(environment, failure, policy, candidates, suspect)


def _get_excluded_release(failure: PresentFailure, suspect: Suspect | None) -> Deployment | None:
    """Return the suspect, unless it is only the last release before the failure, and too old to explain it."""
    if suspect is None:
        return None
    is_recent = failure.started_at - suspect.go_live.at <= MAX_SUSPECT_AGE
    return suspect.deployment if is_recent or suspect.is_named or suspect.has_failed else None


def resolve_target(incident: Incident, identifier: str | None, kind: PlaybookKind, policy: TargetPolicy) -> Deployment:
    """Return the deployment in `incident.environment` that a user named, or else the default target.

    Calls the hosting provider. Raises `InvalidInputError` if there is no match, several, or no default.
    """
    if identifier and identifier.strip():
        return get_by_identifier(incident.environment, identifier.strip())
    if kind == PlaybookKind.FORWARD:
        raise InvalidInputError("Select the release to roll forward to.", field="target")
    return choose_target(
        incident.environment, get_present_failure(incident), policy, query_host=True
    ).require_deployment()


def select_target(incident: Incident, revision: Revision, target_ref: str | None) -> Deployment:
    """Return the deployment in `incident.environment` that `target_ref` names, by default one from before the incident.

    The live one stands in if the playbook needs none or names its own. Raises `InvalidInputError` unless one matches.
    """
    definition = get_definition(revision)
    environment = incident.environment
    is_named_by_steps = names_own_release(definition) and not target_ref
    if environment.live and (is_named_by_steps or not needs_target(definition, environment)):
        return environment.live
    return resolve_target(incident, target_ref, definition.kind, TargetPolicy.UNREVIEWED)


def has_newer_release(environment: Environment) -> bool:
    """Return whether a registered release is newer than the live one, and not known to be faulty."""
    if environment.live is None:
        return False
    newer = environment.deployments.filter(deployed_at__gt=environment.live.deployed_at).exclude(confirmed=False)
    return any(not row.has_failed_verification and get_verdict(row) is None for row in newer.filter(rolled_back_by=""))


def get_candidate_page(
    incident: Incident, *, cursor: str = "", selected: str = "", query_host: bool, visibility: Visibility | None = None
) -> TargetPage:
    """Return a form's choices in `incident.environment`, assessed as `choose_target` assesses them."""
    return get_target_page(
        incident.environment,
        get_failure_start(incident),
        fixes_since=incident.declared_at,
        cursor=cursor,
        selected=selected,
        query_host=query_host,
        visibility=visibility,
    )


def _list_candidates(
    environment: Environment, failure: PresentFailure | None, policy: TargetPolicy, *, query_host: bool
) -> list[Target]:
    before = fixes_since = None
    if failure and policy is TargetPolicy.UNREVIEWED:
        before = failure.first_started_at
    elif failure:
        before, fixes_since = failure.started_at, failure.first_detected_at
    allow_unverified = policy is not TargetPolicy.AUTOMATIC
    return list_targets(
        environment, before, fixes_since=fixes_since, query_host=query_host, allow_unverified=allow_unverified
    )
