"""The chat form that proposes a rollback.

Planning queries providers and can outlast the chat's response deadline. A submission is therefore only validated here;
`submissions.plan_due_proposals` then calls `prepare_proposal` in a worker.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.chat.command_context import CommandContext, get_submitted_incident
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.permissions import get_release_visibility
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.notifications.time_format import format_local_time
from apps.playbooks.definition import Definition, Input, InputKind
from apps.playbooks.file_format import validate_inputs
from apps.playbooks.models import Playbook
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import (
    PlanDraft,
    PlaybookOptions,
    ProposalInput,
    choose_target,
    find_worst_risks,
    format_option,
    get_candidate_page,
    list_available,
    selects_target,
)
from rollback_portal.sdk.capabilities.chat import FormSubmission, Message
from rollback_portal.sdk.capabilities.chat_forms import (
    MAX_OPTION_VALUE_LENGTH,
    MAX_OPTIONS,
    Dialog,
    FieldKind,
    Form,
    FormField,
)

INCIDENT_FORM = "propose-incident"
PROPOSAL_FORM = "propose"
MAX_TARGET_LENGTH = 200
MAX_OBSERVATIONS = 5
TITLE = "Propose rollback"
REASON_HELP = "Approvers and responders see it. You cannot change it later."
INPUT_PREFIX = "inputs."  # as in the `field` of a validation error
HELP_BY_INPUT_KIND = {
    InputKind.LIST: "Separate values with commas.",
    InputKind.TIME: "In your portal time zone, such as 2026-01-31 14:05.",
}
PLANNING_MESSAGE = Message(
    "Checking the providers and building the plan. You can close this window; the result is also sent to you as a "
    "direct message.",
    title="Planning rollback",
)


def build_first_form(context: CommandContext) -> Form:
    """Return the proposal form or, if the incident is not clear from the command, a form that asks for it."""
    may_in_any_scope(context.person, PROPOSE).raise_if_denied()
    incident, version = context.find_incident()  # the command's remaining text is the version to roll back to
    if incident:
        return build_proposal_form(context.person, incident, {"target": version})
    incident_field = context.build_incident_field(selected=None, permission=PROPOSE, active_only=True)
    form_context = {"target": version[:MAX_TARGET_LENGTH]}
    return Form(INCIDENT_FORM, title=TITLE, submit_label="Next", fields=(incident_field,), context=form_context)


def submit_incident(person: Person, submission: FormSubmission) -> Form:
    """Continue with the proposal form of the selected incident."""
    incident = get_submitted_incident(person, submission.values.get("incident", ""))
    return build_proposal_form(person, incident, {"target": submission.context.get("target", "")})


def build_proposal_form(person: Person, incident: Incident, values: Mapping[str, str], notice: str = "") -> Form:
    """Return the chat form for proposing a rollback, with the selected playbook's inputs and `values` filled in."""
    playbooks = _list_playbooks(person, incident)
    playbooks_by_slug = {playbook.slug: (playbook, definition) for playbook, definition in playbooks}
    default_option = playbooks[0]
    selected, definition = playbooks_by_slug.get(values.get("playbook", ""), default_option)

    # The selected playbook comes first, so that truncation cannot drop it.
    options = [(selected.slug, selected.name)]
    options += [(playbook.slug, playbook.name) for playbook, _definition in playbooks if playbook.slug != selected.slug]
    has_target = selects_target(definition, incident.environment)
    fields = (
        FormField(
            "playbook", "Playbook", FieldKind.SELECT, initial=selected.slug, options=tuple(options[:MAX_OPTIONS])
        ),
        *(_iter_target_fields(person, incident, definition, values) if has_target else ()),
        *(_build_input_field(declaration, values) for declaration in definition.inputs),
        FormField(
            "request_reason",
            "Reason",
            FieldKind.MULTILINE,
            values.get("request_reason", ""),
            required=False,
            help=REASON_HELP,
        ),
    )

    lines = (
        notice,
        f"{incident.reference} {incident.severity}: {incident.title}",
        _describe_state(person, incident),
        "Nothing runs until the plan is reviewed and approved or started.",
        f"Full form with a preview of the steps: {settings.BASE_URL}{reverse('rollbacks:new')}?incident={incident.pk}",
    )
    introduction = "\n".join(line for line in lines if line)
    form_context = {"incident": str(incident.pk), "playbook": selected.slug} | (
        {} if has_target else {"no_target": "1"}
    )
    return Form(PROPOSAL_FORM, title=TITLE, submit_label=TITLE, fields=fields, text=introduction, context=form_context)


def _describe_state(person: Person, incident: Incident) -> str:
    """Return the open conditions and the next step, or "" if the person may not see them."""
    if not may(person, SEE_INTERNAL, incident.environment):
        return ""
    report = diagnose(incident.environment, incident).report
    observations = report.observed[:MAX_OBSERVATIONS]
    lines = [f"{format_local_time(incident.organisation, row.at)}: {row.text}" for row in observations]
    if report.next_step:
        lines.append(f"Next step: {report.next_step.title}.")
    return "\n".join(lines)


def submit_proposal(person: Person, submission: FormSubmission) -> Dialog:
    """Validate the proposal, or show the form again if the user switched to a playbook that has its own inputs."""
    incident, playbook, definition = _resolve_selection(person, submission)
    lacks_target = "no_target" in submission.context and selects_target(definition, incident.environment)
    if (definition.inputs or lacks_target) and playbook.slug != submission.context.get("playbook"):
        notice = f"“{playbook.name}” has its own inputs. Review them and submit again."
        return build_proposal_form(person, incident, submission.values, notice)
    validate_inputs(definition, _read_inputs(definition, submission.values))
    proposals.clean_request_reason(submission.values.get("request_reason", ""))
    return PLANNING_MESSAGE


def prepare_proposal(person: Person, submission: FormSubmission) -> tuple[ProposalInput, PlanDraft]:
    """Plan the rollback that a chat form proposes. Raises ApplicationError.

    This calls external services, so it must run outside a transaction.
    """
    incident, playbook, definition = _resolve_selection(person, submission)
    incident.environment = poll_host_now(incident.environment)  # refreshes which release is live
    assert playbook.published is not None
    return proposals.prepare(
        incident,
        by=person,
        revision=playbook.published,
        target=proposals.select_target(incident, playbook.published, submission.values.get("target")),
        inputs=_read_inputs(definition, submission.values),
        reason=submission.values.get("reason", ""),
        request_reason=submission.values.get("request_reason", ""),
    )


def _list_playbooks(person: Person, incident: Incident) -> PlaybookOptions:
    """Return the playbooks that the person can propose for the incident. Raises ApplicationError if there are none."""
    may_propose(person, incident.environment).raise_if_denied()
    if incident.resolved_at:
        raise ApplicationError(f"{incident.reference} is resolved. Reopen it or declare a new incident to roll back.")
    if playbooks := list_available(incident.environment, kind="rollback"):
        return playbooks
    raise ApplicationError(f"No published playbook can run with the connections of {incident.environment}.")


class Selection(NamedTuple):
    """The incident and the playbook that a submitted form refers to."""

    incident: Incident
    playbook: Playbook
    definition: Definition


def _resolve_selection(person: Person, submission: FormSubmission) -> Selection:
    incident = get_submitted_incident(person, submission.context.get("incident", ""))
    for playbook, definition in _list_playbooks(person, incident):
        if playbook.slug == submission.values.get("playbook"):
            return Selection(incident, playbook, definition)
    raise InvalidInputError("This playbook is no longer available. Select another playbook.", field="playbook")


def _iter_target_fields(
    person: Person, incident: Incident, definition: Definition, values: Mapping[str, str]
) -> Iterator[FormField]:
    """Yield the field for the release to roll back to, and a reason field if the choice may need a justification."""
    environment = incident.environment
    visibility = get_release_visibility(person)
    all_targets = get_candidate_page(incident, query_host=False, visibility=visibility).targets
    # Rolling back to the live release makes sense only to cancel the stuck rollout of a newer one.
    targets = [target for target in all_targets if target.undoes_rollout or not target.is_live]
    targets = targets[:MAX_OPTIONS]

    # Preselect the requested release or, without a request, the default.
    requested = values.get("target", "")  # a deployment ID or a version
    conflict = None
    if requested:
        matches = [target for target in targets if requested in (str(target.deployment.pk), target.deployment.version)]
    else:
        choice = choose_target(environment, get_present_failure(incident, environment.pk), candidates=targets)
        default, conflict = choice.select_rollback(definition), choice.schema_conflict
        matches = [default.target] if default else []

    live_version = environment.live.version if environment.live else "unknown"
    if environment.live and environment.live.is_configuration_change:
        live_version += f", after a {environment.live.configuration_note}"
    target_help = f"Last known live release: {live_version}. Defaults to the latest suitable release before it."
    risks = find_worst_risks(environment, targets)
    if conflict and may(person, SEE_INTERNAL, environment):
        target_help = f"{conflict.explanation} {target_help}"
    elif len(matches) == 1 and (risk := risks[matches[0].deployment.pk]):
        visible_risk = risk if may(person, SEE_INTERNAL, environment) else risk.redact()
        target_help = f"{visible_risk.message} {target_help}"
    field = FormField("target", "Roll back to", required=False, help=target_help)
    is_unlisted_or_ambiguous = requested and len(matches) != 1
    if is_unlisted_or_ambiguous:  # keep it in a text field, for the planner to look up after submission
        yield replace(field, initial=requested)
    elif targets:
        options = tuple((str(row.deployment.pk), format_option(row, risks[row.deployment.pk])) for row in targets)
        initial = str(matches[0].deployment.pk) if matches else ""
        yield replace(field, kind=FieldKind.SELECT, options=options, initial=initial)

    # A requested release may be missing from `targets`, so assume that it needs a reason.
    if requested or any(target.needs_reason for target in targets):
        help_text = "Required for a release that was rolled back, is known bad or has a missing image."
        yield FormField(
            "reason", "Reason for using this release", initial=values.get("reason", ""), required=False, help=help_text
        )


def _build_input_field(declaration: Input, values: Mapping[str, str]) -> FormField:
    """Return a select for a playbook input whose choices fit the chat's limits, otherwise a text field."""
    name = INPUT_PREFIX + declaration.name
    is_yes_no = declaration.kind is InputKind.YES_NO
    default = declaration.default or ""
    default_text = ", ".join(default) if isinstance(default, tuple) else default
    field = FormField(
        name,
        declaration.title,
        initial=values.get(name, default_text),
        required=declaration.required,
        help=HELP_BY_INPUT_KIND.get(declaration.kind, ""),
    )
    choices = ("yes", "no") if is_yes_no else declaration.choices
    if not choices:
        return field
    has_valid_lengths = all(0 < len(choice) <= MAX_OPTION_VALUE_LENGTH for choice in choices)
    if len(choices) > MAX_OPTIONS or not has_valid_lengths:
        return replace(field, help=f"One of: {', '.join(choices)}")
    return replace(field, kind=FieldKind.SELECT, options=tuple((choice, choice) for choice in choices))


def _read_inputs(definition: Definition, values: Mapping[str, str]) -> dict[str, str | list[str]]:
    """Return the submitted playbook inputs. Lists are comma-separated."""
    inputs: dict[str, str | list[str]] = {}
    for declaration in definition.inputs:
        text = values.get(INPUT_PREFIX + declaration.name)
        if text is None:
            continue
        if declaration.kind is InputKind.LIST:
            inputs[declaration.name] = [entry.strip() for entry in text.split(",") if entry.strip()]
        else:
            inputs[declaration.name] = text
    return inputs
