"""Tools that create something. Their docstrings are written for the model.

A model cannot be relied on to reuse an idempotency key, so each tool looks for its earlier result under a lock.
"""

from __future__ import annotations

from dataclasses import replace

from django.db import transaction
from django.db.models import F, Q
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.assistants import references
from apps.assistants.read_tools import INCIDENT_FIELDS, describe_rollback
from apps.assistants.references import EnvironmentArguments, IncidentArguments, PlanArguments
from apps.assistants.results import Fields, select_fields
from apps.core.exceptions import ApplicationError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Environment
from apps.detection.alarms.detections import lock_environment
from apps.incidents import lifecycle, timeline
from apps.incidents.api import serialize_summary
from apps.incidents.impact import focus_on_environment, get_environment_ids, lock_incident
from apps.incidents.models import Incident, Note
from apps.incidents.permissions import may_declare, may_lead
from apps.playbooks.file_format import validate_inputs
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback, RollbackQuerySet
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.web import double_submit
from apps.web.requests import Request


class NoteArguments(IncidentArguments):
    text: str = Field(min_length=1, description="Plain text.")


class DeclarationArguments(EnvironmentArguments):
    title: str = Field(min_length=1, description="One line that says what is wrong. Stakeholders can read it.")
    severity: str = Field("", description="P0 (most severe) to P3. Defaults to P1 in production and P3 elsewhere.")
    summary: str = Field("", description="Details and evidence, for responders.")


class ProposalArguments(PlanArguments, IncidentArguments):
    service: str = Field("", description="An affected service. Defaults to the incident's primary service.")
    environment: str = Field("", description="An affected environment. Defaults to the incident's primary one.")


@transaction.atomic
def add_note(request: Request, arguments: NoteArguments) -> Fields:
    """Add an internal note to an incident's timeline. Stakeholders never see it. The same text is added only once."""
    person = request.person
    double_submit.lock_submissions(person)
    incident = references.resolve_incident(request, arguments.incident, for_write=True)
    may_lead(person, incident).raise_if_denied()
    text = clean_multiline_text(arguments.text, "text", limit=timeline.MAX_NOTE_LENGTH)
    is_new = not Note.objects.filter(incident=incident, author=person, text=text).exists()
    if is_new:
        timeline.add_note(incident, by=person, text=text)
    url = serialize_summary(request, incident).html_url
    return {"created": is_new, "incident": incident.reference, "html_url": url}


@transaction.atomic
def declare_incident(request: Request, arguments: DeclarationArguments) -> Fields:
    """Declare an internal incident with the user as commander. This notifies the team's chat.

    Ask the user to confirm it at html_url. Until then, approval rules use the default severity. If the environment
    already has an open incident, returns it unchanged with created=false: tell the user, and use add_note.
    """
    person = request.person
    environment = references.resolve_environment(request, arguments.service, arguments.environment)
    may_declare(person, environment).raise_if_denied()
    lock_environment(environment)
    incident = proposals.select_incident([environment], by=person)  # an open one, or an unsaved one with defaults
    is_new = not proposals.is_declared(incident)
    if is_new:
        default_severity = incident.severity
        incident = lifecycle.declare(
            request.organisation,
            by=person,
            title=arguments.title,
            severity=arguments.severity or default_severity,
            service=environment.service,
            environment=environment,
            summary=arguments.summary,
        )
        # Approval rules use `fallback_severity` until a person confirms the assistant's choice.
        Incident.objects.filter(pk=incident.pk).update(via_assistant=True, fallback_severity=default_severity)
    return {"created": is_new, **select_fields(serialize_summary(request, incident), INCIDENT_FIELDS)}


def propose_rollback(request: Request, arguments: ProposalArguments) -> Fields:
    """Propose a rollback for an open incident in the user's name, and notify its approvers. This never starts it.

    Tell the user about its losses and risks, and give them html_url. If approvals.required is empty, they must start
    it there. Otherwise, if approvals.needs_confirmation is true, they must confirm it. Use add_note to explain
    your reasoning. A repeated call returns the existing rollback with created=false. If approvals.state is void,
    the user must select Update plan at html_url.
    """
    incident = references.resolve_incident(request, arguments.incident, for_write=True)
    environment = _resolve_affected_environment(request, incident, arguments)
    environment = poll_host_now(environment)  # refreshes which release is live
    incident_in_environment = focus_on_environment(incident, environment)  # a copy whose `.environment` is this one
    revision = references.resolve_revision(incident_in_environment, arguments.playbook)
    duplicates = _get_duplicates(incident_in_environment, revision, arguments)
    if duplicate := _find_current(duplicates):
        return {"created": False, **describe_rollback(request, duplicate)}

    proposal = references.prepare_proposal(request, incident, environment, revision, arguments)
    with transaction.atomic():
        lock_environment(environment)
        duplicate = _find_current(duplicates)  # a concurrent call may have finished planning first
        rollback = duplicate or _store_proposal(proposal)
    return {"created": duplicate is None, **describe_rollback(request, rollback)}


def _resolve_affected_environment(request: Request, incident: Incident, arguments: ProposalArguments) -> Environment:
    """Return the environment to roll back, by default the incident's, after checking that the user may propose it."""
    service = references.resolve_service(request, arguments.service) if arguments.service else incident.service
    environment = incident.environment
    overrides_default = arguments.environment or service != incident.service
    if overrides_default:
        environment = references.resolve_environment(request, service.slug, arguments.environment)
    may_propose(request.person, environment).raise_if_denied()
    may(request.person, SEE_INTERNAL, environment).raise_if_denied()
    _require_affected(incident, environment)
    if environment.is_production and hasattr(incident, "drill"):
        raise _build_refusal(f"{incident.reference} is a drill, and {environment} is production.", "drill")
    return environment


def _require_affected(incident: Incident, environment: Environment) -> None:
    """A proposal would add the environment to the incident, which can show an outage on the status page."""
    if environment.pk not in get_environment_ids(incident):
        raise _build_refusal(f"{incident.reference} does not affect {environment}.", "not_affected")


def _get_duplicates(incident: Incident, revision: Revision, arguments: ProposalArguments) -> RollbackQuerySet:
    """Return the rollbacks with the same arguments that are unfinished, or whose target release is still live.

    The latter count so that a call repeated after a successful rollback does not roll back one more release.
    """
    inputs = validate_inputs(get_definition(revision), arguments.inputs)
    runs = Rollback.objects.filter(
        incident=incident, environment=incident.environment, revision__playbook=revision.playbook, inputs=inputs
    )
    if arguments.target:
        runs = runs.filter(target=proposals.select_target(incident, revision, arguments.target))
    is_target_still_live = Q(state=RollbackState.SUCCEEDED, target=F("environment__live"))
    return runs.filter(~Q(state__in=FINAL_STATES) | is_target_still_live)


def _find_current(runs: RollbackQuerySet) -> Rollback | None:
    return next((run for run in runs.select_related("environment", "approval_request") if not run.is_outdated), None)


def _store_proposal(proposal: proposals.PreparedProposal) -> Rollback:
    """Store the proposal. The caller holds the environment's lock, and an error must roll back its transaction."""
    environment = proposal.proposal_input.environment
    incident = lock_incident(proposal.proposal_input.incident)
    _require_affected(incident, environment)  # it may have been removed during planning
    unfinished_run = Rollback.objects.filter(environment=environment).first_open()
    if unfinished_run:
        raise _build_refusal(f"{unfinished_run.reference} is already open in {environment}.", "rollback_open")

    return proposals.propose(replace(proposal.proposal_input, via_assistant=True), proposal.draft)


def _build_refusal(reason: str, code: str) -> ApplicationError:
    return ApplicationError(f"{reason} Nothing was changed. Ask the user to continue in the portal.", code=code)
