"""Message templates from playbooks, filled in with the incident's data."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import tzinfo

from django.utils.text import Truncator

from apps.accounts.models import get_organisation_time_zone
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.health.samples import get_readings
from apps.health.signals import format_percent
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.playbooks.definition import INTERNAL_PLACEHOLDERS, Definition, EffectKind, Message, predict_kinds, render_text
from apps.playbooks.file_format import get_default_values
from apps.playbooks.library import get_available, get_definition, with_definitions
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.rollbacks.outcomes import get_planned_effects
from apps.status_pages.updates import data_loss
from apps.status_pages.updates.lifecycle import MAX_SUBJECT_LENGTH
from apps.status_pages.updates.run_status import with_plans
from apps.status_pages.updates.variables import get_incident_variables
from apps.timeline.models import Visibility
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult


@dataclass(frozen=True)
class MessageTemplate:
    """A playbook message with its variables filled in. `cadence_minutes` is the playbook's update interval.

    `problem` explains why a referenced metric could not be measured; its placeholder then stays in the text.
    """

    name: str
    audience: str
    text: str
    cadence_minutes: int | None
    channel: str = ""  # chat channel, for internal messages
    problem: str = ""
    subject: str = ""


def list_templates(incident: Incident, *, is_public: bool = False) -> list[MessageTemplate]:
    """Return the message templates of the playbooks used by the incident's runs, newest run first.

    If those have none, use the service's published playbooks. Live metrics stay placeholders until `render_template`.
    A draft about any data loss comes first, until the incident is resolved and the loss has been announced.
    `is_public` withholds internal values from every template.
    """
    runs = with_plans(get_runs_with_duplicates(incident))
    runs = runs.select_related("revision", "target", "previous", "requester", "approval_request")
    latest_runs = runs.order_by("revision_id", "-proposed_at").distinct("revision_id")  # one per playbook revision
    templates: dict[tuple[str, str], MessageTemplate] = {}  # by playbook slug and message name
    zone = get_organisation_time_zone(incident.organisation)
    withheld = dict.fromkeys(INTERNAL_PLACEHOLDERS if is_public else ())
    for run in sorted(latest_runs, key=lambda candidate: candidate.proposed_at, reverse=True):
        # Templates accumulate, so a newer run without any (a roll-forward) does not hide an older run's.
        _add_templates(templates, get_definition(run.revision), get_incident_variables(incident, run) | withheld, zone)
    if not templates:
        variables = get_incident_variables(incident, None) | withheld
        may_roll_back = not latest_runs or any(get_planned_effects(run).release for run in latest_runs)
        for definition in _iter_published_definitions(incident):
            if may_roll_back or EffectKind.RELEASE not in predict_kinds(definition):
                _add_templates(templates, definition, variables, zone)
    if latest_runs and (text := data_loss.draft_data_loss_update(incident, include_announced=not incident.resolved_at)):
        draft = MessageTemplate(data_loss.TEMPLATE_NAME, Visibility.STAKEHOLDER, text, None)
        return [draft, *templates.values()]
    return list(templates.values())


def _add_templates(
    templates: dict[tuple[str, str], MessageTemplate],
    definition: Definition,
    variables: dict[str, object],
    zone: tzinfo,
) -> None:
    """Add a playbook's messages, except exact copies and those already added from a newer revision."""
    variables = get_default_values(definition, zone) | variables
    for message in definition.messages:
        template = fill_template(message, definition, variables)
        if template in templates.values():
            continue
        if any(other.name.casefold() == template.name.casefold() for other in templates.values()):
            template = replace(template, name=f"{template.name} ({definition.slug})")  # clients select by name
        templates.setdefault((definition.slug, message.name), template)


def fill_template(message: Message, definition: Definition, variables: dict[str, object]) -> MessageTemplate:
    """Fill in one of the playbook's messages.

    A value that is missing, or internal in a public message, becomes `[[name]]`, which blocks posting.
    """
    values = variables | dict.fromkeys(INTERNAL_PLACEHOLDERS if message.audience == Visibility.PUBLIC else ())

    def fill(text: str) -> str:
        return render_text(text, values, lambda name: f"[[{name}]]").strip()

    return MessageTemplate(
        name=message.name,
        audience=message.audience.value,
        text=fill(message.text),
        cadence_minutes=definition.update_cadence_minutes,
        channel=fill(message.channel) if message.audience == Visibility.INTERNAL else "",
        subject=Truncator(" ".join(fill(message.subject).split())).chars(MAX_SUBJECT_LENGTH),
    )


def render_template(incident: Incident, name: str, *, is_public: bool = False) -> MessageTemplate:
    """Return the named template with live metrics filled in. Raises InvalidInputError listing the valid names.

    Calls providers, so it must not run inside a transaction.
    """
    templates = list_templates(incident, is_public=is_public)
    for template in templates:
        if template.name.casefold() == name.strip().casefold():
            return _fill_error_rate(template, incident)
    available_names = ", ".join(f"“{template.name}”" for template in templates) or "none"
    raise InvalidInputError(f"Template not found. Available templates: {available_names}.", field="template")


def _fill_error_rate(template: MessageTemplate, incident: Incident) -> MessageTemplate:
    placeholder = f"[[{ERROR_RATE_VARIABLE}]]"
    if placeholder not in template.text and placeholder not in template.subject:
        return template
    measurement = fetch_error_rate(incident)
    text = template.text.replace(placeholder, measurement.text or placeholder)
    subject = template.subject.replace(placeholder, measurement.text or placeholder)
    return replace(template, text=text, subject=subject, problem=measurement.problem)


def _iter_published_definitions(incident: Incident) -> Iterator[Definition]:
    for _, definition in with_definitions(get_available(incident.organisation_id).order_by("slug")):
        if definition.applies_to.includes_service(incident.service.known_slugs):
            yield definition


ERROR_RATE_VARIABLE = "now.error_rate"


MONITORING_ROLES = ("errors", "metrics")  # connection roles


UNIT_BY_CHECK = {"error_rate": "%", "failed_sessions": "% of sessions"}  # checks that report an error rate


CHECK_PARAMETERS = {"window_minutes": 5, "above": -1}  # a threshold is required; any rate exceeds -1


@dataclass(frozen=True)
class FormattedMeasurement:
    """A measurement as text. If `text` is empty, `problem` explains why."""

    text: str = ""
    problem: str = ""


def fetch_error_rate(incident: Incident) -> FormattedMeasurement:
    """Return the current error rate. Calls providers, so it must not run inside a transaction.

    Falls back to the portal's own synthetic checks only if no connected provider offers an error rate check.
    """
    problems = []
    monitoring_links = (
        incident.environment.connections.filter(role__in=MONITORING_ROLES).select_related("connection").order_by("role")
    )
    for link in monitoring_links:
        provider = registry.get_provider(link.connection.provider)
        # UNIT_BY_CHECK lists the provider checks that report an error rate.
        check_name = next((check.name for check in provider.checks if check.name in UNIT_BY_CHECK), None)
        if check_name is None:
            continue
        check_result = _run_provider_check(link, check_name)
        if check_result.value is not None:
            return FormattedMeasurement(f"{check_result.value:.3g}{UNIT_BY_CHECK[check_name]}")
        problems.append(f"{provider.name}: {check_result.message}")
    if problems:
        return FormattedMeasurement(problem=f"Could not fetch the error rate. {' '.join(problems)}")
    probe_metrics = get_readings(incident.environment)
    if probe_metrics.error_percent is None or probe_metrics.stale:
        return FormattedMeasurement(
            problem="Could not fetch the error rate: no connected provider or synthetic check reports it."
        )
    return FormattedMeasurement(format_percent(probe_metrics.error_percent))


def _run_provider_check(link: EnvironmentConnection, check: str) -> CheckResult:
    try:
        config = load_config(link.connection)
    except (DecryptionError, EncryptionKeysError) as error:
        return unknown_result(str(error))
    return registry.get_provider(link.connection.provider).run_check(config, ActionCall(check, CHECK_PARAMETERS))
