"""What the planner is given, and the outline that it selects from the playbook."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.approvals.rules import (
    Assessment,
)
from apps.deployments.models import Deployment, Environment, RunPurpose
from apps.deployments.services import resolve_deployment_id
from apps.incidents.impact import describe_affected
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    Definition,
)
from apps.playbooks.file_format import to_placeholder_values
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.applicable_steps import OmittedStep, RevertedChanges
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.read_policy import ReadPolicy, find_steps_with_custom_inputs
from apps.rollbacks.planning.reviewed_steps import RetainedGate, get_names
from apps.rollbacks.planning.schema_compatibility import (
    SchemaVerdict,
)
from apps.timeline.audit_log import SYSTEM

TARGET_PLACEHOLDERS = frozenset({"target.reference", "target.version", "target.commit"})
UNDETERMINED_RELEASE = "an undetermined release"


@dataclass(frozen=True)
class Switch:
    """A release as a step names it to the host. `deployment` is None if the portal cannot identify it."""

    name: str
    deployment: Deployment | None
    is_commit: bool = False

    @property
    def label(self) -> str:
        if self.deployment:
            return self.deployment.version
        return f"the unidentified release “{self.name}”" if self.name else "a release that its step does not name"


@dataclass(frozen=True)
class ProposalInput:
    """The input of a proposal: the current and target releases, the playbook revision and its inputs.

    - `automatic`: a signal proposes it on the requester's behalf, so approval is required regardless of the rules.
    - `is_dry_run`: nothing is proposed, so the revision may be a draft.
    - `runs_custom_reads`: see `ReadPolicy`.
    - `reason`: justifies choosing a target that was rolled back or is known bad.
    - `request_reason`: why the requester proposes it. Approvers see it, but it is not part of the plan.
    - `is_unattended_drill`: the run undoes its changes, so the plan has only the steps that `DrillSteps` selects.
    - `via_assistant`: the requester's assistant proposes it, so it never starts without a person.
    - `repair_schema`: the plan runs the SQL that lets the target insert rows again, if any is needed.
    - `restore_database`: the switch also restores the target's newest restore point that fits it.
    - `skip_hooks`: the host starts the target without its hooks, if it has any.
    - `undoes_id`: the rollback that this run undoes. `definition` then has only the steps for that.
    - `restores_flags_of`: the run whose flags this one turns back on, likewise.
    - `read_timeout_seconds`: planning raises `TimeoutError` if reading the providers' state takes longer.
    - `has_target`, `missing_inputs`: a preview may lack values. Its steps that need one stay unresolved.
    - `untargeted_switches`: set if the steps do not switch to one known release. `target` is then `previous`, and
      `selected_target` is what the requester selected for the steps that send the target, if there are any.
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
    request_reason: str = ""
    runs_custom_reads: bool = True
    is_unattended_drill: bool = False
    read_timeout_seconds: float | None = None
    via_assistant: bool = False
    repair_schema: bool = False
    restore_database: bool = False
    skip_hooks: bool = False
    undoes_id: UUID | None = None
    restores_flags_of: UUID | None = None
    has_target: bool = True
    missing_inputs: frozenset[str] = frozenset()
    untargeted_switches: tuple[Switch, ...] = ()
    selected_target: Deployment | None = None

    @property
    def assessed_release(self) -> Deployment | None:
        """The release whose schema and losses are assessed: the target, or else the oldest that a step sends."""
        releases = [switch.deployment for switch in self.untargeted_switches if switch.deployment]
        return min(releases, key=lambda row: row.deployed_at, default=self.target if self.has_target else None)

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

    def list_assessments(self, cache: PlanningCache, *, reaches_production: bool) -> tuple[Assessment, ...]:
        requester_id = None if self.automatic else self.requester.pk  # anyone may have triggered an automatic run
        return cache.list_assessments(self.incident, requester_id, reaches_production=reaches_production)


@dataclass(frozen=True)
class PlanOutline:
    """The playbook with only the steps to plan, and how the target differs from the release that it replaces."""

    definition: Definition
    omitted: Sequence[OmittedStep]
    schema_verdict: SchemaVerdict
    reverted: RevertedChanges
    effective_target: Deployment  # the live release if conditions omit the playbook's release switch
    assesses_schema: bool = False  # False if the plan has no target that has run before
    skipped_checks: list[OmittedStep] = field(default_factory=list)  # omitted because they need a public URL
    retained_gates: Sequence[RetainedGate] = ()
    difference_cause: str = ""  # see `PlanComparison.find_difference`


def build_placeholder_values(proposal_input: ProposalInput, *, affected: str = "") -> dict[str, object]:
    """Return all values available to a playbook's placeholders. `affected` saves looking up the components."""
    replaced = proposal_input.previous
    target = proposal_input.selected_target or proposal_input.target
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
        "incident.affected": affected or describe_affected(incident),
        "incident.url": settings.BASE_URL + incident.get_absolute_url(),
        **get_names(proposal_input.environment),
        "organisation.name": proposal_input.requester.organisation.name,
        "rollback.requester": SYSTEM.name if proposal_input.automatic else proposal_input.requester.name,
        "rollback.url": settings.BASE_URL + reverse("rollbacks:detail", args=[proposal_input.rollback_id]),
        "playbook.name": proposal_input.definition.name,
        "playbook.update_cadence_minutes": proposal_input.definition.update_cadence_minutes,
    }
    # `{release.*}` and `{previous.*}` are synonyms: both describe the release that the run replaces.
    for prefix, deployment in (("release", replaced), ("previous", replaced), ("target", target)):
        for name in ("reference", "version", "commit", "flags"):
            values[f"{prefix}.{name}"] = getattr(deployment, name) if deployment else None
    if proposal_input.untargeted_switches and not proposal_input.selected_target:  # only messages use these
        values |= dict.fromkeys(TARGET_PLACEHOLDERS, UNDETERMINED_RELEASE)
    zone = get_organisation_time_zone(proposal_input.requester.organisation)
    return values | to_placeholder_values(proposal_input.definition, proposal_input.inputs, zone)


def build_checklist_values(proposal_input: ProposalInput) -> dict[str, object]:
    """Return the values for a checklist that opens now."""
    now = timezone.localtime(timezone=get_organisation_time_zone(proposal_input.requester.organisation))
    return build_placeholder_values(proposal_input) | dict.fromkeys(proposal_input.unknown_names) | {"time.now": now}


def load_proposal_input(run: Rollback) -> ProposalInput:
    """Return as much of a stored run's input as its placeholders need."""
    plan = load_plan(run)
    is_untargeted = any(step.get("is_untargeted_switch") for step in plan["steps"])
    selected_id = plan.get("selected_target")
    return ProposalInput(
        incident=run.incident,
        environment=run.environment,
        target=run.target,
        previous=run.previous,
        revision=run.revision,
        definition=get_definition(run.revision),
        inputs=run.inputs,
        requester=run.requester,
        rollback_id=run.pk,
        automatic=run.approval_request.is_automatic,
        untargeted_switches=(Switch("", None),) if is_untargeted else (),
        selected_target=Deployment.objects.get(pk=resolve_deployment_id(selected_id)) if selected_id else None,
    )
