"""Plans a rollback exactly as a proposal does, but for no user and without storing anything.

Read-only, but it calls providers, so it must run outside a transaction.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.playbooks.definition import ActionStep, CheckStep, Definition, Input, iter_nested_names
from apps.playbooks.file_format import mark_required_inputs, validate_inputs
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.rollbacks import proposals
from apps.rollbacks.advice.dry_run import get_sample_value
from apps.rollbacks.planning import backup_choices
from apps.rollbacks.planning.backup_choices import BackupListing
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.effects import names_own_release
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.planner import build_plan, select_steps
from apps.rollbacks.planning.provider_state import (
    StepObservations,
    is_access_failure,
)
from apps.rollbacks.planning.read_policy import ENUMERATED_INPUT_KINDS
from apps.rollbacks.planning.switches import follow_switches
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import ObservedState
from rollback_portal.sdk.results import ErrorCause

MISSING_BACKUP_REFERENCE = "0"  # well-formed for every provider, so that the provider reports what is wrong


@dataclass(frozen=True)
class FailedRead:
    """A step whose current state could not be read because a provider call failed."""

    step: StepSpec
    message: str
    cause: ErrorCause


@dataclass(frozen=True)
class PlanPreview:
    """The outcome of planning, apart from whether anyone could approve the plan.

    `refusal` is the error that a proposal would get. `draft` is None if there is one, or if a step needs a
    value that only a real proposal has. `definition` has only the steps that may apply.
    """

    definition: Definition
    inputs: Mapping[str, object] = field(default_factory=dict)
    refusal: ApplicationError | None = None
    draft: PlanDraft | None = None
    steps: Sequence[StepSpec] = ()
    failed_reads: Sequence[FailedRead] = ()
    backups: Sequence[BackupListing] = ()


def build_anonymous_requester(organisation: Organisation) -> Person:
    """Return an unsaved person without permissions. `ReadPolicy` therefore allows no read that needs an audit event."""
    return Person(organisation=organisation, name=SYSTEM.name)


def preview_plan(
    incident: Incident, revision: Revision, target: Deployment, *, requester: Person, plans_target: bool = True
) -> PlanPreview:
    """Preview the plan that a proposal would get with the playbook's default inputs and the newest backups.

    The plan is partial if an input needs a value from the user. `plans_target=False` also makes it partial: the steps
    that depend on `target` are selected, but not resolved.
    """
    if names_own_release(get_definition(revision)):
        target = incident.environment.live or target
    try:
        proposal_input = proposals.build_input(
            incident, by=requester, revision=revision, target=target, environment=incident.environment
        )
    except ApplicationError as error:
        return PlanPreview(get_definition(revision), refusal=error)

    # First pass: use provisional input values to drop the steps whose conditions are not met.
    proposal_input = proposal_input.with_partial_inputs(_get_default_inputs(proposal_input.definition, incident))
    applicable_definition = select_steps(proposal_input).definition

    backup_parameters = backup_choices.list_backup_parameters(applicable_definition)
    backups = backup_choices.fetch_listings(incident.environment, backup_parameters)
    # Second pass: an input that only the dropped steps sent to a provider can now take a sample value.
    default_inputs = _get_default_inputs(applicable_definition, incident)
    inputs = {**_select_backups(backups), **default_inputs}
    proposal_input = replace(proposal_input.with_partial_inputs(inputs), has_target=plans_target)
    try:
        proposal_input = follow_switches(proposal_input)
    except ApplicationError as error:
        return PlanPreview(applicable_definition, inputs, error)

    result = build_plan(proposal_input, report_all=bool(proposal_input.unknown_names))
    refusal = result.problems[0].error if result.problems else None
    failed_reads = _list_failed_reads(result.steps, result.observations)
    return PlanPreview(applicable_definition, inputs, refusal, result.draft, result.steps, failed_reads, backups)


def _get_default_inputs(definition: Definition, incident: Incident) -> Mapping[str, object]:
    """Return input values for a preview: the playbook's defaults, and sample values for required inputs.

    A required free-form input that an action or a check uses is omitted, because a provider might reject a sample.
    """
    definition = mark_required_inputs(definition, {})
    provider_placeholders = _list_provider_placeholders(definition)
    fillable_specs = tuple(spec for spec in definition.inputs if not _needs_real_value(spec, provider_placeholders))
    samples = {spec.name: get_sample_value(spec, incident) for spec in fillable_specs if _is_required(spec)}
    # Validation fills in the defaults. Hide the omitted inputs from it, or it would report them as missing.
    fillable_definition = replace(definition, inputs=fillable_specs)
    return validate_inputs(fillable_definition, samples)


def _list_provider_placeholders(definition: Definition) -> set[str]:
    """Return the names of the placeholders whose values affect what a check or an action does.

    Messages and manual steps are ignored, because they only display their placeholders.
    """
    follow_up_checks = [check for stage in definition.verification for check in stage.checks]
    names: set[str] = set()
    for step in (*definition.steps, *follow_up_checks):
        is_change = isinstance(step, ActionStep) and not step.is_message
        if is_change or isinstance(step, CheckStep):
            names.update(iter_nested_names(asdict(step)))
    return names


def _is_required(spec: Input) -> bool:
    return spec.required and not spec.default


def _needs_real_value(spec: Input, provider_placeholders: set[str]) -> bool:
    return (
        _is_required(spec)
        and spec.kind not in ENUMERATED_INPUT_KINDS
        and f"inputs.{spec.name}" in provider_placeholders
    )


def _select_backups(listings: Sequence[BackupListing]) -> dict[str, str]:
    """Return the reference of the newest backup for each playbook input that selects a backup."""
    return {
        listing.input_name: listing.newest.reference if listing.newest else MISSING_BACKUP_REFERENCE
        for listing in listings
        if listing.input_name
    }


def _list_failed_reads(steps: Sequence[StepSpec], observations: StepObservations) -> list[FailedRead]:
    """Return the failed reads that would stop a step.

    An unreadable observation without a cause is no failure, because the effect of some actions cannot be observed.
    """
    failed_reads = []
    for spec in steps:
        for _, observation in observations.get(spec["position"], ()):
            if observation.state is ObservedState.UNREADABLE and observation.cause:
                failed_reads.append(FailedRead(spec, observation.summary, observation.cause))
    return [failed_read for failed_read in failed_reads if not _is_harmless(failed_read, steps)]


def _is_harmless(failed_read: FailedRead, steps: Sequence[StepSpec]) -> bool:
    """Return whether the run could proceed although a step's state could not be read from its provider."""
    step = failed_read.step
    is_message_step = step.get("rendered_when_sent")  # only messages are rendered that late
    if is_message_step:  # sending a message does not depend on reading anything first
        return True
    if is_access_failure(failed_read.cause):  # the connection itself is not working
        return False
    earlier_actions = [spec for spec in steps if "action" in spec and spec["position"] < step["position"]]
    # An earlier action on the same connection may create the resource that cannot be read yet.
    may_be_created_first = any(spec["connection"] == step["connection"] for spec in earlier_actions)
    return may_be_created_first or step["on_failure"] == "continue"
