"""Fills in the placeholders of status updates with the incident's data."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from django.conf import settings
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Principal, may
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.incidents.causes import get_present_failure, rank_suspects
from apps.incidents.impact import describe_affected, get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    INTERNAL_PLACEHOLDERS,
    is_blank,
    iter_names,
    iter_nested_names,
    render_text,
    to_template,
)
from apps.playbooks.file_format import get_default_values, to_placeholder_values
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_planned_effects
from apps.rollbacks.planning import choose_target
from apps.timeline.models import Visibility
from rollback_portal.text import join_names


def fill_update(incident: Incident, audience: str, texts: Mapping[str, str], *, by: Principal) -> dict[str, str]:
    """Fill in the fields that a user typed or pasted. Raises InvalidInputError for a placeholder that stays unfilled.

    No one has reviewed the result, so only the team gets internal values, or inputs other than times.
    """
    templates = {field: to_template(text) for field, text in texts.items()}
    values: dict[str, object] = {}
    withheld = set()
    if any(iter_nested_names(templates)):
        values = _load_values(incident) if may(by, SEE_INTERNAL, incident.environment) else {}
        if audience != Visibility.INTERNAL:
            inputs = {name for name in values if name.startswith("inputs.") and not isinstance(values[name], datetime)}
            withheld = inputs | INTERNAL_PLACEHOLDERS
    for field, template in templates.items():
        names = dict.fromkeys(iter_names(template))
        if missing := [name for name in names if name in withheld or is_blank(values.get(name))]:
            listed = join_names(f"{{{name}}}" for name in missing)
            message = f"Replace {listed} with text: no value is available for this audience. The update was not posted."
            raise InvalidInputError(message, field=field, missing=missing)
    return {field: render_text(template, values) for field, template in templates.items()}


def _load_values(incident: Incident) -> dict[str, object]:
    """Return the values of the incident and of the latest run in its primary environment."""
    run = get_runs_with_duplicates(incident).filter(environment=incident.environment).order_by("-proposed_at").first()
    zone = get_organisation_time_zone(incident.organisation)
    defaults = get_default_values(get_definition(run.revision), zone) if run else {}
    return defaults | get_incident_variables(incident, run)


def get_incident_variables(incident: Incident, rollback: Rollback | None) -> dict[str, object]:
    """Return the variables for message templates. `release` is the faulty deployment and `target` the one to restore.

    Without a rollback, they are the deployment most likely to have caused the incident and the recommended target.
    """
    target: Deployment | None
    if rollback:
        release = rollback.previous
        target = rollback.target if get_planned_effects(rollback).release else None
    else:
        suspects = rank_suspects(incident.environment, get_present_failure(incident))
        release = suspects[0].deployment if suspects else None
        recommended = choose_target(incident.environment, get_present_failure(incident)).recommended
        target = recommended.target.deployment if recommended else None
    zone = get_organisation_time_zone(incident.organisation)
    base_url = settings.BASE_URL
    environment = incident.environment if rollback is None else _get_run_environment(incident, rollback)

    variables: dict[str, object] = {
        "incident.title": incident.title,
        "incident.severity": incident.severity,
        "incident.number": incident.reference,
        "incident.summary": incident.summary,
        "incident.affected": describe_affected(incident),
        "incident.url": base_url + incident.status_url,
        "service.slug": environment.service.slug,
        "service.name": environment.service.name,
        "environment.name": environment.name,
        "environment.url": environment.public_url,
        "organisation.name": incident.organisation.name,
        "time.now": timezone.localtime(timezone=zone),
    }
    deployments_by_prefix = {"release": release, "previous": release, "target": target}  # "previous" is an alias
    for prefix, deployment in deployments_by_prefix.items():
        if deployment:
            variables[f"{prefix}.version"] = deployment.version
            variables[f"{prefix}.reference"] = deployment.reference
            variables[f"{prefix}.commit"] = deployment.commit
    if release:
        variables["release.flags"] = ", ".join(release.flags)
    if rollback:
        variables["rollback.url"] = base_url + reverse("rollbacks:detail", args=[rollback.pk])
        variables["rollback.requester"] = rollback.requester_name
        variables |= to_placeholder_values(get_definition(rollback.revision), rollback.inputs, zone)
    return variables


def _get_run_environment(incident: Incident, rollback: Rollback) -> Environment:
    """Return the rollback's environment, reusing the incident's instance if it is the same, which saves a query."""
    return incident.environment if rollback.environment_id == incident.environment_id else rollback.environment
