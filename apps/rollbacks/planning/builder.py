"""Builds the plan document from planned steps, as canonical bytes, so that exactly what is approved is sent."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.models import get_organisation_time_zone
from apps.approvals.rules import (
    PolicyDecision,
)
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import (
    EffectKind,
    predict_kinds,
)
from apps.releases.tracking import diff_snapshots, is_ahead_of, list_reported_variables
from apps.releases.verdicts import get_verdict
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import applicable_steps, repair_step, restore_steps
from apps.rollbacks.planning.applicable_steps import RevertedChanges
from apps.rollbacks.planning.assessment import RunAssessment, assess_run
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.chat_steps import list_withheld_step_findings
from apps.rollbacks.planning.effect_types import Effects
from apps.rollbacks.planning.effects import derive_effects, list_flag_warnings, switches_release
from apps.rollbacks.planning.formatting import localise_loss_previews
from apps.rollbacks.planning.new_releases import find_new_release
from apps.rollbacks.planning.plan_types import DeploymentRef, PlanDocument, PlanHeader, StepSpec
from apps.rollbacks.planning.production_reach import (
    explain_production_impact,
    reject_drill_playbook,
)
from apps.rollbacks.planning.proposal_input import PlanOutline, ProposalInput, build_placeholder_values
from apps.rollbacks.planning.provider_state import PartReading, StepObservations, group_observations
from apps.rollbacks.planning.public_url import skipped_check_warnings
from apps.rollbacks.planning.release_gate import add_new_release
from apps.rollbacks.planning.schema_changes import list_pipeline_findings
from apps.rollbacks.planning.schema_compatibility import (
    AppliedMigration,
    Compatibility,
    SchemaVerdict,
)
from apps.rollbacks.planning.steps import plan_stages
from apps.rollbacks.planning.target_check import drop_repeated_verdict, is_configuration_only
from rollback_portal.sdk.capabilities.variables import SupportsVariables
from rollback_portal.sdk.contract import Risk

PLAN_FORMAT_VERSION = 1


@dataclass(frozen=True)
class PlanDraft:
    """A complete plan that has not been stored yet.

    `findings`, `observations` and `effects` are not part of the approved content.
    """

    canonical: bytes
    policy_decision: PolicyDecision
    losses: Sequence[str]
    confirm: str
    steps: Sequence[StepSpec]
    findings: Sequence[Finding]
    observations: StepObservations
    effects: Effects
    effective_target: Deployment  # see `PlanOutline`
    assessment: RunAssessment

    @property
    def risks(self) -> list[str]:
        """The risks that approvers must accept."""
        return _collect_risks(self.steps)


def build_draft(
    proposal_input: ProposalInput,
    outline: PlanOutline,
    steps: list[StepSpec],
    provider_reads: Sequence[PartReading],
    findings: list[Finding],
) -> PlanDraft:
    """Add the losses and approvers to fully planned steps, and extend `findings`. Raises `ApplicationError`."""
    environment, definition = proposal_input.environment, outline.definition
    placeholder_values = build_placeholder_values(proposal_input)
    zone = get_organisation_time_zone(proposal_input.requester.organisation)
    localise_loss_previews(steps, zone)
    repair_step.describe_repair_step(steps, outline.schema_verdict)
    findings[:0] = restore_steps.describe_restore_step(proposal_input, steps, outline.schema_verdict)
    header = build_header(proposal_input)
    gate_findings = _add_release(header, proposal_input, steps)
    # Reading the providers took a while, so the rules are loaded afresh.
    cache = PlanningCache(environment, [definition.slug])
    assessment = assess_run(proposal_input, outline, steps, header.get("new_release"), placeholder_values, cache)
    if assessment.changes_production:
        reject_drill_playbook(definition, environment)
    drop_repeated_verdict(findings, gate_findings)
    findings += _list_findings(assessment) + gate_findings
    for position, step_policy in assessment.step_policies.items():
        steps[position - 1]["approvals"] = step_policy.as_plan()
    applicable_steps.validate_toggles(steps)

    policy_decision, losses, schema_verdict = assessment.start_policy, assessment.losses, assessment.schema_verdict
    is_destructive = any(step.get("risk") == Risk.DESTRUCTIVE for step in steps)
    confirmation_text = environment.service.slug if losses or is_destructive else ""  # approvers must type it
    document: PlanDocument = {
        **header,
        "approvals": policy_decision.as_plan(),
        "losses": losses,
        "confirm": confirmation_text,
        "steps": steps,
        "stays": _list_unreverted(proposal_input, outline.reverted, provider_reads, schema_verdict),
    }
    # Optional keys are omitted when empty, so that plans without them keep their hash.
    if risks := _collect_risks(steps):
        document["risks"] = risks
    if assessment.changes_production:
        # Postgres requires an approval for a production change, unless this names a rule that waives it.
        document["production"] = {"excused_by": policy_decision.waiving_rule_id}
    _add_schema_sections(document, assessment)
    _add_playbook_sections(document, environment, outline, placeholder_values)
    findings += list_flag_warnings(document)
    return PlanDraft(
        to_canonical_json(document),
        policy_decision,
        losses,
        confirmation_text,
        steps,
        findings,
        group_observations(provider_reads),
        derive_effects(document, zone),
        outline.effective_target,
        assessment,
    )


def _add_release(header: PlanHeader, proposal_input: ProposalInput, steps: list[StepSpec]) -> list[Finding]:
    """Record any new release that the steps ship, and return the deploy gate's findings on it."""
    environment, target, previous = proposal_input.environment, proposal_input.target, proposal_input.previous
    release = find_new_release(environment, target, header, steps)
    gate_findings = add_new_release(header, environment, release)
    if release and previous and proposal_input.purpose.is_backward and is_ahead_of(target, previous):
        header["goes_forward"] = True
    return gate_findings


def _add_schema_sections(document: PlanDocument, assessment: RunAssessment) -> None:
    outline, verdict = assessment.outline, assessment.schema_verdict
    if assessment.schema_risk:
        document["schema_risk"] = assessment.schema_risk
    if verdict.restore_step and outline.schema_verdict.loss:
        document["avoided_schema_risk"] = outline.schema_verdict.loss
    if outline.assesses_schema and (verdict.has_evidence or assessment.proposal_input.untargeted_switches):
        document["schema"] = verdict.as_json()


def _add_playbook_sections(
    document: PlanDocument, environment: Environment, outline: PlanOutline, values: Mapping[str, object]
) -> None:
    """Add the omitted steps, the follow-up checks and the fallback playbook to the plan, each only if it has any."""
    if outline.omitted:
        document["left_out"] = applicable_steps.serialize_omitted(outline.omitted, values)
    if stage_specs := plan_stages(environment, outline.definition.verification, values):
        document["verification"] = stage_specs
    if outline.definition.fallback_playbook:
        document["if_it_fails"] = outline.definition.fallback_playbook


def _list_findings(assessment: RunAssessment) -> list[Finding]:
    """Return the warnings about skipped checks, shared production resources, chat steps and the database schema."""
    environment, outline, steps = assessment.proposal_input.environment, assessment.outline, assessment.steps
    moves_traffic = any(step.get("serves_traffic") for step in steps)
    warnings = skipped_check_warnings(environment, outline.skipped_checks, moves_traffic=moves_traffic)
    if assessment.changes_production:
        warnings += explain_production_impact(environment, steps)
    findings: list[Finding] = [{"level": "warning", "text": text} for text in warnings]
    findings += list_withheld_step_findings(steps)
    findings += [gate.as_finding() for gate in outline.retained_gates]
    verdict = assessment.schema_verdict
    return findings + verdict.findings + list_pipeline_findings(verdict.changes, steps)


def to_canonical_json(document: Mapping[str, object]) -> bytes:
    """Serialize deterministically: sorted keys, no whitespace, UTF-8 (similar to RFC 8785)."""
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def build_header(proposal_input: ProposalInput) -> PlanHeader:
    replaced = proposal_input.previous
    header: PlanHeader = {
        "format": PLAN_FORMAT_VERSION,
        "kind": str(proposal_input.definition.kind),
        "organisation": str(proposal_input.environment.organisation_id),
        "service": {"id": str(proposal_input.environment.service_id), "slug": proposal_input.environment.service.slug},
        "environment": {"id": str(proposal_input.environment.pk), "name": proposal_input.environment.name},
        "incident": {"id": str(proposal_input.incident.pk), "severity": proposal_input.incident.severity},
        "requester": str(proposal_input.requester.pk),
        "playbook": {
            "slug": proposal_input.definition.slug,
            "revision": proposal_input.revision.number,
            "content_hash": proposal_input.revision.content_hash,
        },
        "target": _serialize_deployment(proposal_input.target),
        "previous": _serialize_deployment(replaced) if replaced else None,
    }
    # `get_verdict` is None unless the target is known bad or was rolled back. If so, record why it was selected anyway.
    if proposal_input.reason and get_verdict(proposal_input.target):
        header["chosen_because"] = proposal_input.reason
    if is_configuration_only(proposal_input.target, replaced, header["kind"]):
        header["configuration_only"] = True
    if proposal_input.target != replaced and EffectKind.RELEASE not in predict_kinds(proposal_input.definition):
        if switches_release(proposal_input.definition, proposal_input.environment):
            header["assumes_switch"] = True
        else:
            header["keeps_release"] = True
    if proposal_input.selected_target:
        header["selected_target"] = str(proposal_input.selected_target.pk)
    if (assessed := proposal_input.assessed_release) and assessed != proposal_input.target:
        header["assessed_release"] = str(assessed.pk)
    if proposal_input.repair_schema:
        header["repair_schema"] = True
    if proposal_input.restore_database:
        header["restore_database"] = True
    if proposal_input.skip_hooks:
        header["skip_hooks"] = True
    if proposal_input.undoes_id:
        header["undoes"] = str(proposal_input.undoes_id)
    if proposal_input.restores_flags_of:
        header["restores_flags_of"] = str(proposal_input.restores_flags_of)
    return header


def _serialize_deployment(deployment: Deployment) -> DeploymentRef:
    return {
        "id": str(deployment.pk),
        "reference": deployment.reference,
        "version": deployment.version,
        "commit": deployment.commit,
    }


def _collect_risks(steps: Sequence[StepSpec]) -> list[str]:
    return list(dict.fromkeys(risk for step in steps for risk in step.get("risks", ())))


def _list_unreverted(
    proposal_input: ProposalInput,
    changes_since_target: RevertedChanges,
    provider_reads: Sequence[PartReading],
    schema_verdict: SchemaVerdict,
) -> list[str]:
    """List what stays in effect after the run: migrations, changed settings and the steps' lasting side effects."""
    notes: list[str] = []
    if proposal_input.definition.kind == "rollback":
        reversed_ids = schema_verdict.reversal_by_migration
        kept_migrations = [migration for migration in schema_verdict.migrations if migration.id not in reversed_ids]
        if schema_verdict.steps:  # it is unknown what they do to the incompatible ones, which the plan lists as a risk
            kept_migrations = [migration for migration in kept_migrations if migration.fit == Compatibility.SAFE]
        notes += map(_describe_kept_migration, kept_migrations)
        kept_names = [_get_setting_name(change) for change in changes_since_target.env_changes]
        if kept_names and proposal_input.previous and proposal_input.previous != proposal_input.target:
            # An earlier rollback may have reverted a change.
            current_names = list_reported_variables(proposal_input.target, proposal_input.previous)
            kept_names = [name for name in kept_names if name in current_names]
        if proposal_input.previous and proposal_input.target.configuration:
            # These variables are part of the host's deployments, so its adapter says whether they are restored.
            hosted_names = {
                change.name for change in diff_snapshots(proposal_input.previous, proposal_input.target) or ()
            }
            kept_names = [name for name in kept_names if name not in hosted_names]
        if any(
            read.spec.get("serves_traffic") and isinstance(read.provider, SupportsVariables) for read in provider_reads
        ):
            effect = "is reverted only until the next build, unless it is also restored at the host"
        else:
            effect = "keeps its current value and is not reverted"
        notes += [f"The setting {name} {effect}" for name in kept_names]
    for read in provider_reads:
        notes += read.provider.list_lasting_effects_for(read.access, read.call)
    return list(dict.fromkeys(notes))


def _describe_kept_migration(migration: AppliedMigration) -> str:
    if migration.fit == Compatibility.SAFE:
        return f"The database stays on migration {migration.id}, which is additive"
    return f"The database stays on migration {migration.id}, which may be incompatible with older code"


def _get_setting_name(change: object) -> str:
    """Return the name of a changed setting, which a release lists either as text or as a mapping."""
    if isinstance(change, Mapping):
        return str(change.get("name") or change.get("key") or change)
    return str(change)
