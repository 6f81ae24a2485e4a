"""Finds what to recommend when the default target is known not to fit the database. Calls no provider.

An unknown schema is no conflict. Everything here is internal information, because it names database objects.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from apps.databases.evidence import Gap
from apps.databases.restore_points import AssessedPoint
from apps.deployments.models import Environment
from apps.playbooks.definition import Definition, restores_release
from apps.releases.targets import Target, TargetStatus
from apps.rollbacks.planning import applicable_steps, repair_step
from apps.rollbacks.planning.available_playbooks import list_available
from apps.rollbacks.planning.effects import switches_release
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_targets
from apps.rollbacks.planning.schema_obstacles import describe_shared_obstacle
from apps.rollbacks.planning.steps import sketch_steps
from apps.rollbacks.planning.target_risk import RiskCode, TargetRisk, describe_failed_trial, select_worst_risk

# With any other gap, a release has no listed changes only because its schema was not compared with the present one.
COMPARED_GAPS = (None, Gap.LATE_BASELINE, Gap.UNREADABLE)
NO_ALTERNATIVE_ADVICE = "No other release is known to fit."
STATUS_CAVEATS = {
    TargetStatus.UNVERIFIED: "It was not verified, but was live for a verification window with no recorded incident.",
    TargetStatus.NO_EVIDENCE: "It was not verified, so it is unknown whether it works.",
    TargetStatus.POSSIBLY_FAULTY: "Its verification was inconclusive, and showed signs of a fault.",
}


@dataclass(frozen=True)
class RecommendedRollback:
    """A rollback with no known schema risk, or with a step for it. `note` says why it is not the usual one."""

    target: Target
    risk: TargetRisk | None = None
    note: str = ""
    playbook: str = ""  # the slug, if the playbook matters
    repairs_schema: bool = False
    restore_point: AssessedPoint | None = None
    schema_verdict: SchemaVerdict | None = field(default=None, compare=False)  # set if no step changes the database

    @property
    def form_params(self) -> dict[str, str]:
        """The query parameters that select it on the proposal form. There are none for the form's own defaults."""
        if not self.note:
            return {}
        params = {"target": str(self.target.deployment.pk)}
        if self.playbook:
            params["playbook"] = self.playbook
        if self.repairs_schema:
            params["repair_schema"] = "on"
        if self.restore_point:
            params["restore_database"] = "on"
        return params


@dataclass(frozen=True)
class SchemaConflict:
    """A target with a known schema risk, and the ways around it. Each is queried on first use.

    `candidates` must not include a suspected release.
    """

    environment: Environment
    target: Target
    verdict: SchemaVerdict
    candidates: Sequence[Target] = ()
    earlier_failure: str = ""  # why a failed rollback rules the target out, whatever the playbook

    @property
    def risk(self) -> TargetRisk:
        return TargetRisk(RiskCode.SCHEMA_INCOMPATIBLE, f"{self.verdict.loss}.")

    @property
    def advice(self) -> str:
        return self.recommended.note if self.recommended else NO_ALTERNATIVE_ADVICE

    @property
    def explanation(self) -> str:
        return f"{self.earlier_failure or self.risk.message} {self.advice}"

    @cached_property
    def recommended(self) -> RecommendedRollback | None:
        """The rollback to recommend, or None if only a fix remains."""
        if self.earlier_failure:
            return self.alternative
        with_step = [definition for definition in self._playbooks if self._assess(definition).may_be_resolved]
        # A restore can lose data, so it precedes the other ways only if the team prefers its playbook.
        if with_step and with_step[0] is self._playbooks[0]:
            return self._recommend_playbook(with_step[0])
        return self.alternative or self.repair or (self._recommend_playbook(with_step[0]) if with_step else None)

    @cached_property
    def alternative(self) -> RecommendedRollback | None:
        """The best release between the target and the live one that is free of the risk."""
        since = self.target.deployment.deployed_at
        between = [row for row in self.candidates if row.may_be_alternative and row.deployment.deployed_at > since]
        verdicts = assess_targets([row.deployment for row in between], self.environment.rollback_source())
        # The sort is stable, so the latest release comes first among equals.
        between.sort(key=lambda row: (row.eligibility.is_excluded, bool(verdicts[row.deployment.pk].unknown_reason)))
        for target in between:
            verdict = verdicts[target.deployment.pk]
            if not self._is_free_of_risk(verdict) or describe_shared_obstacle(self.environment, target.deployment):
                continue
            if not describe_failed_trial(self.environment, target.deployment):
                risk = select_worst_risk(self.environment, target, verdict)
                return RecommendedRollback(target, risk, _describe_alternative(target, verdict), schema_verdict=verdict)
        return None

    @cached_property
    def repair(self) -> RecommendedRollback | None:
        """The rollback with the generated repair as a step, if that leaves no known incompatibility."""
        repaired = replace(self.verdict, repair_step=1)
        playbook = next((row for row in self._playbooks if not self._assess(row).steps), None)
        if playbook is None or self.earlier_failure or not repaired.is_satisfied:
            return None
        if repair_step.get_step_blocker(self.environment, self.verdict):
            return None
        risk = select_worst_risk(self.environment, self.target, repaired)
        note = "The rollback can run SQL that repairs this before the switch."
        return RecommendedRollback(self.target, risk, note, playbook.slug, repairs_schema=True)

    def rules_out(self, definition: Definition) -> bool:
        """Return whether the playbook would switch to the target with nothing to resolve the risk."""
        is_handled = not self.earlier_failure and self._assess(definition).may_be_resolved
        return not is_handled and switches_release(definition, self.environment)

    def _assess(self, definition: Definition) -> SchemaVerdict:
        """Return the verdict on a plan of the playbook with its default inputs."""
        source = self.environment.rollback_source(self.target.deployment)
        applicable = applicable_steps.predict_steps(definition, self.environment, source, self.verdict.migrations)
        defaults = {
            f"inputs.{row.name}": row.default or "" for row in definition.inputs if row.default or not row.required
        }
        return self.verdict.with_steps(sketch_steps(applicable, defaults))

    @cached_property
    def _playbooks(self) -> list[Definition]:
        """A restore point is recommended only if one fits. See `recommend_restore`."""
        return [row for row in list_switching_playbooks(self.environment) if not restores_release(row)]

    def _recommend_playbook(self, definition: Definition) -> RecommendedRollback:
        note = f"“{definition.name}” has a step that can reverse the change. Check that it resolves the risk."
        return RecommendedRollback(self.target, self.risk, note, definition.slug)

    def _is_free_of_risk(self, verdict: SchemaVerdict) -> bool:
        was_compared = verdict.evidence is not None and verdict.evidence.gap in COMPARED_GAPS
        return verdict.is_satisfied and (was_compared or not self.verdict.breaking_changes)


def list_switching_playbooks(environment: Environment) -> list[Definition]:
    """Return the playbooks that switch the release, preferred first. Another service's counts only as the default."""
    options = list_available(environment, "rollback")
    switching = [definition for _, definition in options if switches_release(definition, environment)]
    if live := environment.live:  # it may have been registered with a playbook
        switching.sort(key=lambda row: row.slug != live.playbook)
    slugs = environment.service.known_slugs
    return [row for row in switching if row.applies_to.includes_service(slugs)] or switching[:1]


def describe_unhandled_risk(schema_risk: str) -> str:
    """Return why the portal does not propose a plan with this risk."""
    return f"{schema_risk}. No step of the playbook is known to reverse that."


def _describe_alternative(target: Target, verdict: SchemaVerdict) -> str:
    fit = "has no known incompatibility" if verdict.unknown_reason else "is compatible with the database"
    caveat = STATUS_CAVEATS.get(target.eligibility.status, "")
    return " ".join(filter(None, [f"{verdict.target} {fit}.", caveat, verdict.unknown_reason]))
