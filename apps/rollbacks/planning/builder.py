"""Builds a rollback's plan and serializes it to canonical bytes, so that exactly what is approved is sent.

Read-only, but it calls providers, so it must run outside a transaction.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from uuid import UUID

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.time_zones import get_organisation_time_zone
from apps.approvals.rules.evaluation import PolicyDecision, evaluate_automatic_action, evaluate_situation
from apps.approvals.rules.matching import Assessment, Situation, get_environment_scopes
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment, Environment
from apps.incidents import affected, scope
from apps.incidents.models import Incident
from apps.playbooks.definition.approval_rule import build_playbook_rule, get_step_impacts
from apps.playbooks.definition.effects import Operation, predict_operations
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.inputs import to_placeholder_values
from apps.playbooks.models import Revision
from apps.releases.tracking.variable_snapshots import diff_snapshots
from apps.releases.verdicts import get_verdict
from apps.rollbacks.planning import applicable_steps, repair_step
from apps.rollbacks.planning.applicable_steps import RevertedChanges, StepSelection, get_reverted_changes
from apps.rollbacks.planning.approval_rules import add_playbook_approvers, assign_step_approvers
from apps.rollbacks.planning.effects import switches_release
from apps.rollbacks.planning.error_limit import add_error_rate_checks
from apps.rollbacks.planning.formatting import list_step_losses, localise_loss_previews
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.rollbacks.planning.loss_order import sort_plan_losses
from apps.rollbacks.planning.next_actions import list_next_action_warnings
from apps.rollbacks.planning.plan_types import DeploymentRef, PlanDocument, PlanHeader, StepSpec
from apps.rollbacks.planning.preconditions import evaluate_preconditions
from apps.rollbacks.planning.production_reach import (
    explain_production_impact,
    get_production_roles,
    has_changing_step,
    list_plan_targets,
    reject_drill_playbook,
)
from apps.rollbacks.planning.provider_state import PartReading, StepObservations, group_observations, observe_all
from apps.rollbacks.planning.public_url import skip_url_checks, skipped_check_warnings
from apps.rollbacks.planning.read_policy import ReadPolicy, find_steps_with_custom_inputs
from apps.rollbacks.planning.redundant_steps import omit_redundant_steps
from apps.rollbacks.planning.release_identity import add_identity_parameters
from apps.rollbacks.planning.runner_availability import list_runner_warnings
from apps.rollbacks.planning.schema_changes import list_pipeline_findings
from apps.rollbacks.planning.schema_compatibility import (
    AppliedMigration,
    Compatibility,
    SchemaVerdict,
    add_tracking_issue_step,
    assess_target,
    find_database_steps,
    list_live_migration_findings,
    predict_database_steps,
)
from apps.rollbacks.planning.steps import plan_stages, plan_step, render_loss
from apps.rollbacks.planning.target_check import is_configuration_only, list_target_warnings, require_available_target
from apps.rollbacks.planning.unattended_steps import DrillSteps
from apps.rollbacks.stored_types import Finding
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.runner_hosting import RESTORE_CONFIGURATION

PLAN_FORMAT_VERSION = 1
CONFIGURATION_POLICY_NAME = "Restoring a configuration requires approval"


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
    - `read_timeout_seconds`: planning raises `TimeoutError` if reading the providers' state takes longer.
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
class PlanDraft:
    """A complete plan that has not been stored yet.

    Neither `findings` nor `observations` is part of the approved content.
    """

    canonical: bytes
    policy_decision: PolicyDecision
    losses: Sequence[str]
    confirm: str
    steps: Sequence[StepSpec]
    findings: Sequence[Finding]
    observations: StepObservations = field(default_factory=dict)

    @property
    def risks(self) -> list[str]:
        """The risks that approvers must accept."""
        return _collect_risks(self.steps)


def build_plan(proposal_input: ProposalInput, *, check_preconditions: bool = True) -> PlanDraft:
    """Build the plan for a proposal. Raises `ApplicationError` or `InvalidInputError` if that is impossible."""
    schema_verdict = _assess_schema(proposal_input)
    reverted = get_reverted_changes(proposal_input.previous, proposal_input.target)
    environment = proposal_input.environment
    definition, omitted_steps = _select_steps(proposal_input, schema_verdict.migrations, reverted)
    definition, skipped_checks = skip_url_checks(definition, environment)
    definition, schema_verdict = _add_schema_repair(proposal_input, definition, schema_verdict)
    proposal_input = replace(proposal_input, definition=definition)

    placeholder_values = build_placeholder_values(proposal_input)
    provider_reads: list[PartReading] = []  # `plan_step` appends a request for each resource that a step changes
    steps = [
        plan_step(environment, step, position, placeholder_values, provider_reads)
        for position, step in enumerate(definition.steps, start=1)
    ]
    add_identity_parameters(provider_reads, (proposal_input.previous, proposal_input.target))

    findings = _check_providers(proposal_input, steps, provider_reads, check_preconditions=check_preconditions)
    localise_loss_previews(steps, get_organisation_time_zone(proposal_input.requester.organisation))
    repair_step.describe_repair_step(steps, schema_verdict)
    moves_traffic = any(step.get("serves_traffic") for step in steps)
    warnings = skipped_check_warnings(environment, skipped_checks, moves_traffic=moves_traffic)
    production_roles = get_production_roles(environment)  # the connection roles, like "hosting", that reach production
    changes_production = has_changing_step(steps, production_roles)
    if changes_production:
        reject_drill_playbook(definition, environment)
        warnings += explain_production_impact(environment, steps)
    findings += [{"level": "warning", "text": text} for text in warnings]
    findings += schema_verdict.findings + list_pipeline_findings(schema_verdict.changes, steps)
    if proposal_input.target == proposal_input.previous and _may_revert_code(definition):
        findings += list_live_migration_findings(proposal_input.target)

    assessments = proposal_input.list_assessments(reaches_production=changes_production)
    assign_step_approvers(definition, steps, environment, proposal_input.incident, production_roles, assessments)
    applicable_steps.validate_toggles(steps)
    schema_verdict = replace(schema_verdict, steps=find_database_steps(steps))
    losses = _collect_losses(definition, reverted, steps, placeholder_values, schema_verdict.loss)
    is_destructive = any(step.get("risk") == Risk.DESTRUCTIVE for step in steps)
    confirmation_text = environment.service.slug if losses or is_destructive else ""  # approvers must type it
    policy_decision = _evaluate_start_policy(proposal_input, steps, losses, changes_production, assessments)
    document: PlanDocument = {
        **_build_header(proposal_input),
        "approvals": policy_decision.as_plan(),
        "losses": losses,
        "confirm": confirmation_text,
        "steps": steps,
        "stays": _list_unreverted(proposal_input, reverted, provider_reads, schema_verdict),
    }
    # Optional keys are omitted when empty, so that plans without them keep their hash.
    if risks := _collect_risks(steps):
        document["risks"] = risks
    if schema_verdict.loss:
        document["schema_risk"] = schema_verdict.loss
    if changes_production:
        # Postgres requires an approval for a production change, unless this names a rule that waives it.
        document["production"] = {"excused_by": policy_decision.waiving_rule_id}
    if definition.kind == "rollback" and schema_verdict.has_evidence:
        document["schema"] = schema_verdict.as_json()
    _add_playbook_sections(document, proposal_input, [*omitted_steps, *skipped_checks], placeholder_values)
    canonical = to_canonical_json(document)
    observations = group_observations(provider_reads)
    return PlanDraft(canonical, policy_decision, losses, confirmation_text, steps, findings, observations)


def _assess_schema(proposal_input: ProposalInput) -> SchemaVerdict:
    """Check that the older code can run on the current schema. A roll-forward gets an empty verdict."""
    if proposal_input.definition.kind != "rollback":
        return SchemaVerdict(proposal_input.target.version)
    return assess_target(proposal_input.target, proposal_input.previous)


def _add_schema_repair(
    proposal_input: ProposalInput, definition: Definition, verdict: SchemaVerdict
) -> tuple[Definition, SchemaVerdict]:
    """Add the repair step if the requester asked for it and there is something to repair."""
    if not proposal_input.repair_schema or not verdict.repair.repairs:
        return definition, verdict
    if proposal_input.automatic or proposal_input.is_unattended_drill:
        raise ApplicationError("A schema repair cannot run automatically.", code="repair_unavailable")
    verdict = replace(verdict, steps=predict_database_steps(definition))
    definition, position = repair_step.add_repair_step(definition, proposal_input.environment, verdict)
    return definition, replace(verdict, repair_step=position)


def _add_playbook_sections(
    document: PlanDocument,
    proposal_input: ProposalInput,
    omitted: Sequence[applicable_steps.OmittedStep],
    values: Mapping[str, object],
) -> None:
    """Add the omitted steps, the follow-up checks and the fallback playbook to the plan, each only if it has any."""
    definition = proposal_input.definition
    if omitted:
        document["left_out"] = applicable_steps.serialize_omitted(omitted)
    if stage_specs := plan_stages(proposal_input.environment, definition.verification, values):
        document["verification"] = stage_specs
    if definition.if_it_fails:
        document["if_it_fails"] = definition.if_it_fails


def _check_providers(
    proposal_input: ProposalInput,
    steps: Sequence[StepSpec],
    provider_reads: Sequence[PartReading],
    *,
    check_preconditions: bool,
) -> list[Finding]:
    """Check the target release and the providers' current state, and return the findings for approvers.

    Performs each of `provider_reads` and stores the result on it. Raises if a step cannot run.
    """
    environment = proposal_input.environment
    target = proposal_input.target
    kind = str(proposal_input.definition.kind)
    if not proposal_input.is_dry_run:
        require_available_target(environment, target, kind, steps, proposal_input.reason)
    target_warnings = list_target_warnings(
        environment, target, proposal_input.previous, kind, proposal_input.reason, by=proposal_input.requester
    )

    checked_steps = steps if check_preconditions else ()
    read_policy = proposal_input.read_policy
    read_policy.authorise_readings(provider_reads)  # marks those that the requester may not make as skipped
    # The preconditions run in the background during this block, and their findings are filled in when it ends.
    with evaluate_preconditions(checked_steps, read_policy) as precondition_findings:
        other_findings = observe_all(provider_reads, proposal_input.read_timeout_seconds)
    _require_feasible(provider_reads)
    other_findings += _list_message_warnings(provider_reads)
    other_findings += list_next_action_warnings(steps)
    if proposal_input.revision.playbook.file_deleted_at:
        other_findings.append({"level": "warning", "text": "This playbook was deleted in Git."})
    return [*list_runner_warnings(environment, steps), *target_warnings, *precondition_findings, *other_findings]


def _list_message_warnings(provider_reads: Sequence[PartReading]) -> list[Finding]:
    """Warn approvers about each notification step that cannot be sent, unless it already has a finding."""
    warnings: list[Finding] = []
    for read in provider_reads:
        is_message_step = read.spec.get("rendered_when_sent")  # only a message is rendered as late as that
        if is_message_step and read.skip_reason and not read.findings:
            warnings.append({"level": "warning", "text": f"Step {read.spec['position']}: {read.skip_reason}"})
    return warnings


def _select_steps(
    proposal_input: ProposalInput, migrations_since_target: Sequence[AppliedMigration], reverted: RevertedChanges
) -> StepSelection:
    """Select the playbook steps whose conditions hold, and add the automatic error rate and tracking issue steps."""
    environment = proposal_input.environment
    is_rollback = proposal_input.definition.kind == "rollback"
    # A roll-forward reverts no migrations. None makes its conditions test those of the live release.
    reverted_migrations = migrations_since_target if is_rollback else None
    incident = scope.focus_on(proposal_input.incident, environment)
    condition_values = applicable_steps.build_condition_facts(
        incident, proposal_input.previous, proposal_input.inputs, reverted_migrations, reverted
    )
    selection = applicable_steps.select_steps(proposal_input.definition, condition_values)
    definition, omitted = omit_redundant_steps(selection, environment)
    applicable_steps.require_effective_plan(proposal_input.definition, definition.steps, omitted)
    definition = add_error_rate_checks(definition, environment)
    definition = add_tracking_issue_step(definition, environment, migrations_since_target)
    if proposal_input.is_unattended_drill:
        definition, omitted_in_drill = DrillSteps(environment).select(definition)
        omitted += omitted_in_drill
    return StepSelection(definition, omitted)


def _require_feasible(readings: Sequence[PartReading]) -> None:
    """Raise `StepRejectedError` if a provider reports that a step is impossible or its data loss is unknown."""
    for reading in readings:
        if rejection := reading.rejection:
            raise rejection


def _evaluate_start_policy(
    proposal_input: ProposalInput,
    steps: Sequence[StepSpec],
    losses: Sequence[str],
    in_production: bool,
    assessments: tuple[Assessment, ...],
) -> PolicyDecision:
    """Determine who must approve the start, by severity, playbook, scope and the plan's and incident's impacts."""
    incident = proposal_input.incident
    definition = proposal_input.definition
    # An automatic run is exempt only because `evaluate_automatic_action` always requires an approver anyway.
    needs_two_person_rule = in_production and not proposal_input.automatic
    situation = Situation(
        kind="rollback.start",
        severity=incident.approval_severity,
        procedure=definition.slug,
        scopes=get_environment_scopes(proposal_input.environment, reaches_production=in_production),
        impacts=incident.impacts | get_step_impacts(steps, losses),
        changes_production=needs_two_person_rule,
        assessments=add_playbook_approvers(assessments, definition),
        targets=list_plan_targets(proposal_input.environment, steps),
        revision_hash=proposal_input.revision.content_hash,
    )
    default_rule = build_playbook_rule(definition, proposal_input.revision.number, incident.approval_severity)
    if proposal_input.automatic:
        return evaluate_automatic_action(proposal_input.environment, situation, default_rule)
    if any(step.get("repairs_schema") for step in steps):  # no reviewer has seen this SQL in a playbook
        return evaluate_automatic_action(proposal_input.environment, situation, default_rule, repair_step.POLICY_NAME)
    restores_configuration = any(step.get("parameters", {}).get(RESTORE_CONFIGURATION.name) for step in steps)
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
        "incident.affected": affected.describe_affected(incident),
        "incident.url": settings.BASE_URL + incident.get_absolute_url(),
        "service.slug": proposal_input.environment.service.slug,
        "service.name": proposal_input.environment.service.name,
        "environment.name": proposal_input.environment.name,
        "environment.url": proposal_input.environment.public_url,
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
    if proposal_input.target != replaced and not switches_release(
        proposal_input.definition, proposal_input.environment
    ):
        header["keeps_release"] = True
    if proposal_input.repair_schema:
        header["repair_schema"] = True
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
    if _may_revert_code(definition):
        losses += reverted.losses
    losses = list(dict.fromkeys(losses))
    if schema_loss:
        losses.append(schema_loss)
    return sort_plan_losses(losses, steps, schema_loss)  # the most severe first, which includes `schema_loss`


def _may_revert_code(definition: Definition) -> bool:
    """Return whether the selected steps can bring back older code, to which the reverted releases' losses apply."""
    reverting = {Operation.ROLL_BACK, Operation.REVERT_PULL_REQUEST, Operation.RESET_BRANCH}
    return definition.kind == "rollback" and not reverting.isdisjoint(
        predict_operations(definition, assume_switch=True)
    )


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
        notes += [f"The setting {name} keeps its current value and is not reverted" for name in kept_names]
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
