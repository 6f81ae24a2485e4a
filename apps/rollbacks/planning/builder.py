"""Builds the plan document from planned steps, as canonical bytes, so that exactly what is approved is sent."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from uuid import UUID

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person, get_organisation_time_zone
from apps.approvals.rules import (
    START_KIND,
    Assessment,
    PolicyDecision,
    evaluate_automatic_action,
    evaluate_situation,
)
from apps.deployments.models import Deployment, Environment, RunPurpose
from apps.incidents.impact import describe_affected
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    Definition,
    EffectKind,
    build_playbook_rule,
    get_step_impacts,
    may_revert_code,
    predict_kinds,
    reverts_configuration,
)
from apps.playbooks.file_format import to_placeholder_values
from apps.playbooks.models import Revision
from apps.releases.tracking import diff_snapshots
from apps.releases.verdicts import get_verdict
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import applicable_steps, repair_step
from apps.rollbacks.planning.applicable_steps import OmittedStep, RevertedChanges
from apps.rollbacks.planning.approval_rules import assign_step_approvers
from apps.rollbacks.planning.effect_types import Effects
from apps.rollbacks.planning.effects import derive_effects, list_flag_warnings, switches_release
from apps.rollbacks.planning.formatting import list_step_losses, localise_loss_previews
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.rollbacks.planning.loss_order import sort_plan_losses
from apps.rollbacks.planning.plan_types import DeploymentRef, PlanDocument, PlanHeader, StepSpec
from apps.rollbacks.planning.production_reach import (
    explain_production_impact,
    get_production_roles,
    has_changing_step,
    list_plan_targets,
    reject_drill_playbook,
)
from apps.rollbacks.planning.provider_state import PartReading, StepObservations, group_observations
from apps.rollbacks.planning.public_url import skipped_check_warnings
from apps.rollbacks.planning.read_policy import ReadPolicy, find_steps_with_custom_inputs
from apps.rollbacks.planning.release_gate import add_new_release
from apps.rollbacks.planning.reviewed_steps import RetainedGate, get_names
from apps.rollbacks.planning.schema_changes import list_pipeline_findings
from apps.rollbacks.planning.schema_compatibility import (
    AppliedMigration,
    Compatibility,
    SchemaVerdict,
    describe_live_migration_risk,
    find_database_steps,
)
from apps.rollbacks.planning.situations import RunContext
from apps.rollbacks.planning.steps import plan_stages, render_loss
from apps.rollbacks.planning.target_check import is_configuration_only
from rollback_portal.sdk.capabilities.variables import SupportsVariables
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.runner_hosting import RESTORE_CONFIGURATION

PLAN_FORMAT_VERSION = 1
CONFIGURATION_POLICY_NAME = "Restoring a configuration requires approval"
TARGET_PLACEHOLDERS = frozenset({"target.reference", "target.version", "target.commit"})


@dataclass(frozen=True)
class ProposalInput:
    """The input of a proposal: the current and target releases, the playbook revision and its inputs.

    - `automatic`: a signal proposes it on the requester's behalf, so approval is required regardless of the rules.
    - `is_dry_run`: nothing is proposed, so the revision may be a draft.
    - `runs_custom_reads`: see `ReadPolicy`.
    - `reason`: justifies choosing a target that was rolled back or is known bad.
    - `is_unattended_drill`: the run undoes its changes, so the plan has only the steps that `DrillSteps` selects.
    - `via_assistant`: the requester's assistant proposes it, so it never starts without a person.
    - `repair_schema`: the plan runs the SQL that lets the target insert rows again, if any is needed.
    - `undoes_id`: the rollback that this run undoes. `definition` then has only the steps for that.
    - `restores_flags_of`: the run whose flags this one turns back on, likewise.
    - `read_timeout_seconds`: planning raises `TimeoutError` if reading the providers' state takes longer.
    - `has_target`, `missing_inputs`: a preview may lack values. Its steps that need one stay unresolved.
    """

    incident: Incident
    environment: Environment
    target: Deployment
    previous: Deployment | None
    revision: Revision
    definition: Definition
    inputs: Mapping[str, object]
    requester: Person
    rollback_id: UUID
    automatic: bool = False
    is_dry_run: bool = False
    reason: str = ""
    runs_custom_reads: bool = True
    is_unattended_drill: bool = False
    read_timeout_seconds: float | None = None
    via_assistant: bool = False
    repair_schema: bool = False
    undoes_id: UUID | None = None
    restores_flags_of: UUID | None = None
    has_target: bool = True
    missing_inputs: frozenset[str] = frozenset()

    @property
    def purpose(self) -> RunPurpose:
        return RunPurpose.derive(self.definition.kind, self.undoes_id, self.restores_flags_of)

    @property
    def unknown_names(self) -> frozenset[str]:
        """The placeholders that have no value yet."""
        names = frozenset(f"inputs.{name}" for name in self.missing_inputs)
        return names if self.has_target else names | TARGET_PLACEHOLDERS

    def with_partial_inputs(self, inputs: Mapping[str, object]) -> ProposalInput:
        missing_inputs = frozenset(spec.name for spec in self.definition.inputs if spec.name not in inputs)
        return replace(self, inputs=inputs, missing_inputs=missing_inputs)

    @property
    def read_policy(self) -> ReadPolicy:
        """The limits on reading from providers during planning, which are stricter for steps without peer review."""
        is_unpublished = self.is_dry_run and self.revision.pk != self.revision.playbook.published_id
        if is_unpublished:
            unreviewed_steps = frozenset(step.name for step in self.definition.steps)
        else:
            # The playbook was reviewed when it was published, but the values that the requester typed in were not.
            unreviewed_steps = find_steps_with_custom_inputs(self.definition, self.inputs)
        return ReadPolicy(self.environment, self.requester, unreviewed_steps, self.is_dry_run, self.runs_custom_reads)

    def list_assessments(self, *, reaches_production: bool) -> tuple[Assessment, ...]:
        requester_id = None if self.automatic else self.requester.pk  # anyone may have triggered an automatic run
        return list_assessments(self.incident, self.environment, requester_id, reaches_production=reaches_production)


@dataclass(frozen=True)
class PlanOutline:
    """The playbook with only the steps to plan, and how the target differs from the release that it replaces."""

    definition: Definition
    omitted: Sequence[OmittedStep]
    schema_verdict: SchemaVerdict
    reverted: RevertedChanges
    effective_target: Deployment  # the live release if conditions omit the playbook's release switch
    skipped_checks: list[OmittedStep] = field(default_factory=list)  # omitted because they need a public URL
    retained_gates: Sequence[RetainedGate] = ()
    difference_cause: str = ""  # see `PlanComparison.find_difference`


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
    production_roles = get_production_roles(environment)  # the connection roles, like "hosting", that reach production
    changes_production = has_changing_step(steps, production_roles)
    if changes_production:
        reject_drill_playbook(definition, environment)
    findings += _list_findings(environment, outline, steps, changes_production=changes_production)

    header = _build_header(proposal_input)
    findings += add_new_release(header, environment, proposal_input.target, steps)
    context = _build_context(proposal_input, outline, header, changes_production=changes_production)
    assign_step_approvers(context, steps, production_roles)
    applicable_steps.validate_toggles(steps)
    schema_verdict = replace(outline.schema_verdict, steps=find_database_steps(steps))
    schema_risk = _describe_schema_risk(proposal_input, outline, schema_verdict)
    losses = _collect_losses(definition, outline.reverted, steps, placeholder_values, schema_risk)
    is_destructive = any(step.get("risk") == Risk.DESTRUCTIVE for step in steps)
    confirmation_text = environment.service.slug if losses or is_destructive else ""  # approvers must type it
    policy_decision = _evaluate_start_policy(proposal_input, steps, losses, changes_production, context)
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
    if schema_risk:
        document["schema_risk"] = schema_risk
    if changes_production:
        # Postgres requires an approval for a production change, unless this names a rule that waives it.
        document["production"] = {"excused_by": policy_decision.waiving_rule_id}
    if definition.kind == "rollback" and schema_verdict.has_evidence:
        document["schema"] = schema_verdict.as_json()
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
    )


def _build_context(
    proposal_input: ProposalInput, outline: PlanOutline, header: PlanHeader, *, changes_production: bool
) -> RunContext:
    return RunContext(
        proposal_input.incident,
        proposal_input.environment,
        outline.definition,
        proposal_input.list_assessments(reaches_production=changes_production),
        is_automatic=proposal_input.automatic,
        difference_cause=outline.difference_cause,
        new_release=header.get("new_release"),
    )


def _add_playbook_sections(
    document: PlanDocument, environment: Environment, outline: PlanOutline, values: Mapping[str, object]
) -> None:
    """Add the omitted steps, the follow-up checks and the fallback playbook to the plan, each only if it has any."""
    if outline.omitted:
        document["left_out"] = applicable_steps.serialize_omitted(outline.omitted)
    if stage_specs := plan_stages(environment, outline.definition.verification, values):
        document["verification"] = stage_specs
    if outline.definition.fallback_playbook:
        document["if_it_fails"] = outline.definition.fallback_playbook


def _list_findings(
    environment: Environment, outline: PlanOutline, steps: list[StepSpec], *, changes_production: bool
) -> list[Finding]:
    """Return the warnings about skipped checks, shared production resources and the database schema."""
    moves_traffic = any(step.get("serves_traffic") for step in steps)
    warnings = skipped_check_warnings(environment, outline.skipped_checks, moves_traffic=moves_traffic)
    if changes_production:
        warnings += explain_production_impact(environment, steps)
    findings: list[Finding] = [{"level": "warning", "text": text} for text in warnings]
    findings += [gate.as_finding() for gate in outline.retained_gates]
    return findings + outline.schema_verdict.findings + list_pipeline_findings(outline.schema_verdict.changes, steps)


def _describe_schema_risk(proposal_input: ProposalInput, outline: PlanOutline, verdict: SchemaVerdict) -> str:
    """Return the risk that older code fails against the database, which approvers must accept, or ""."""
    if outline.effective_target == proposal_input.previous and may_revert_code(outline.definition):
        return verdict.loss or describe_live_migration_risk(outline.effective_target)
    return verdict.loss


def _evaluate_start_policy(
    proposal_input: ProposalInput,
    steps: Sequence[StepSpec],
    losses: Sequence[str],
    in_production: bool,
    context: RunContext,
) -> PolicyDecision:
    """Determine who must approve the start, by severity, playbook, scope and the plan's and incident's impacts."""
    incident = proposal_input.incident
    definition = proposal_input.definition
    situation = context.build_situation(
        START_KIND,
        get_step_impacts(steps, losses),
        in_production=in_production,
        targets=list_plan_targets(proposal_input.environment, steps),
        revision_hash=proposal_input.revision.content_hash,
    )
    default_rule = build_playbook_rule(definition, proposal_input.revision.number, incident.approval_severity)
    if proposal_input.automatic:
        return evaluate_automatic_action(proposal_input.environment, situation, default_rule)
    if any(step.get("repairs_schema") for step in steps):  # no reviewer has seen this SQL in a playbook
        return evaluate_automatic_action(proposal_input.environment, situation, default_rule, repair_step.POLICY_NAME)
    restores_configuration = any(
        reverts_configuration(step.get("action", "")) or step.get("parameters", {}).get(RESTORE_CONFIGURATION.name)
        for step in steps
    )
    if in_production and (restores_configuration or proposal_input.target.has_same_release(proposal_input.previous)):
        # A waiver does not cover this, because an earlier value may be a password that has been rotated.
        return evaluate_automatic_action(proposal_input.environment, situation, default_rule, CONFIGURATION_POLICY_NAME)
    return evaluate_situation(proposal_input.requester.organisation_id, situation, default_rule)


def to_canonical_json(document: Mapping[str, object]) -> bytes:
    """Serialize deterministically: sorted keys, no whitespace, UTF-8 (similar to RFC 8785)."""
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def build_placeholder_values(proposal_input: ProposalInput) -> dict[str, object]:
    """Return all values available to a playbook's placeholders, by name."""
    replaced = proposal_input.previous
    target = proposal_input.target
    incident = proposal_input.incident
    title = incident.title
    summary = incident.summary
    if incident.needs_confirmation:  # a step can publish these, and no person has checked the assistant's text
        title = f"Issue affecting {proposal_input.environment.service.name}"
        summary = ""
    values: dict[str, object] = {
        "incident.title": title,
        "incident.severity": incident.severity,
        "incident.number": incident.reference,
        "incident.summary": summary,
        "incident.affected": describe_affected(incident),
        "incident.url": settings.BASE_URL + incident.get_absolute_url(),
        **get_names(proposal_input.environment),
        "organisation.name": proposal_input.requester.organisation.name,
        "rollback.requester": proposal_input.requester.name,
        "rollback.url": settings.BASE_URL + reverse("rollbacks:detail", args=[proposal_input.rollback_id]),
        "playbook.name": proposal_input.definition.name,
        "playbook.update_cadence_minutes": proposal_input.definition.update_cadence_minutes,
    }
    # `{release.*}` and `{previous.*}` are synonyms: both describe the release that the run replaces.
    for prefix, deployment in (("release", replaced), ("previous", replaced), ("target", target)):
        for name in ("reference", "version", "commit", "flags"):
            values[f"{prefix}.{name}"] = getattr(deployment, name) if deployment else None
    for name, value in to_placeholder_values(proposal_input.definition, proposal_input.inputs).items():
        values[f"inputs.{name}"] = value
    return values


def _build_header(proposal_input: ProposalInput) -> PlanHeader:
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
    if proposal_input.repair_schema:
        header["repair_schema"] = True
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


def _collect_losses(
    definition: Definition,
    reverted: RevertedChanges,
    steps: Sequence[StepSpec],
    values: Mapping[str, object],
    schema_loss: str,
) -> list[str]:
    """Return the data loss warnings from the playbook, its steps, the reverted releases and the schema check."""
    losses = [render_loss(loss.text, values) for loss in definition.all_losses]
    losses += [loss for step in steps for loss in list_step_losses(step)]
    if may_revert_code(definition):
        losses += reverted.losses
    losses = list(dict.fromkeys(losses))
    if schema_loss:
        losses.append(schema_loss)
    return sort_plan_losses(losses, steps, schema_loss)  # the most severe first, which includes `schema_loss`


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
        has_database_steps = bool(schema_verdict.steps)
        for migration in schema_verdict.migrations:
            # Database steps are assumed to revert the incompatible migrations, and only those.
            is_backward_compatible = migration.fit == Compatibility.SAFE
            if is_backward_compatible or not has_database_steps:
                notes.append(_describe_kept_migration(migration))
        kept_names = [_get_setting_name(change) for change in changes_since_target.env_changes]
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
