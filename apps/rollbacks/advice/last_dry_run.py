"""Keeps each user's last dry run of a playbook, so that the editor can show it without calling a provider."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlencode
from uuid import UUID

from django.core.cache import cache
from django.utils import timezone
from django.utils.crypto import salted_hmac
from pydantic import JsonValue, TypeAdapter

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.core.editing.matching import match_items
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition
from apps.playbooks.file_format import serialize_step
from apps.playbooks.models import Playbook
from apps.rollbacks.advice.dry_run import DryRun
from apps.rollbacks.advice.step_results import StepResult

RETENTION = timedelta(days=14)


@dataclass(frozen=True)
class StoredDryRun:
    """A dry run in the cache. Give a new field a default, because entries outlive an upgrade.

    `step_digests` and `results` have one entry for each step that the playbook had. `options` is the query string that
    starts it again, without inputs. `is_repeatable` is True if that is enough to get the same result.
    """

    ran_at: datetime
    environment_id: UUID
    incident_id: UUID | None
    previous_version: str
    target_version: str
    options: str
    is_repeatable: bool
    settings_digest: str
    step_digests: list[JsonValue]
    results: list[StepResult]


STORED_DRY_RUN = TypeAdapter(StoredDryRun)


class EditorStep(NamedTuple):
    """A step of the current draft. `result` is None if it was added after the dry run."""

    position: int
    name: str
    result: StepResult | None
    outdated_reason: str = ""


@dataclass(frozen=True)
class LastDryRun:
    """A stored dry run, with its results matched to the steps of the current draft."""

    stored: StoredDryRun
    environment: Environment
    incident: Incident | None
    steps: Sequence[EditorStep]


def save(
    simulation: DryRun,
    playbook: Playbook,
    definition: Definition,
    *,
    by: Person,
    options: Mapping[str, object],
    is_repeatable: bool,
) -> None:
    """Replace the user's last dry run of the playbook. `definition` is the revision that was simulated."""
    incident = simulation.incident
    stored = StoredDryRun(
        ran_at=timezone.now(),
        environment_id=incident.environment.pk,
        incident_id=incident.pk if incident.number else None,  # a hypothetical incident has no number
        previous_version=simulation.previous.version if simulation.previous else "",
        target_version=simulation.target.version if simulation.target else "",
        options=urlencode({name: value for name, value in options.items() if value}),
        is_repeatable=is_repeatable,
        settings_digest=_digest_settings(definition),
        step_digests=_digest_steps(definition),
        results=list(simulation.step_results),
    )
    cache.set(_get_key(by, playbook.pk), STORED_DRY_RUN.dump_json(stored), RETENTION.total_seconds())


def find_last_dry_run(person: Person, playbook: Playbook, definition: Definition) -> LastDryRun | None:
    """Return the person's last dry run, unless they can no longer see its environment or incident."""
    content = cache.get(_get_key(person, playbook.pk))
    if content is None:
        return None
    stored = STORED_DRY_RUN.validate_json(content)
    visibility = get_internal_visibility(person)
    environments = filter_by_visibility(Environment.objects.filter(organisation_id=person.organisation_id), visibility)
    environment = environments.select_related("service").filter(pk=stored.environment_id).first()
    if environment is None:
        return None
    incident = None
    if stored.incident_id:
        incidents = filter_by_visibility(Incident.objects.filter(organisation_id=person.organisation_id), visibility)
        incident = incidents.filter(pk=stored.incident_id).first()
        if incident is None:
            return None
    return LastDryRun(stored, environment, incident, _match_steps(stored, definition))


def delete_for_person(person: Person) -> None:
    playbook_ids = Playbook.objects.filter(organisation_id=person.organisation_id).values_list("pk", flat=True)
    cache.delete_many([_get_key(person, playbook_id) for playbook_id in playbook_ids])


def _match_steps(stored: StoredDryRun, definition: Definition) -> list[EditorStep]:
    digests = _digest_steps(definition)
    stored_indexes = {new: old for old, new in match_items(stored.step_digests, digests).items()}
    has_new_settings = stored.settings_digest != _digest_settings(definition)
    steps = []
    for index, step in enumerate(definition.steps):
        stored_index = stored_indexes.get(index)
        if stored_index is None:
            steps.append(EditorStep(index + 1, step.name, None))
            continue
        reason = ""
        if stored.step_digests[stored_index] != digests[index]:
            reason = "This step was edited."
        elif has_new_settings:
            reason = "The playbook’s settings were edited."
        steps.append(EditorStep(index + 1, step.name, stored.results[stored_index], reason))
    return steps


def _digest_steps(definition: Definition) -> list[JsonValue]:
    return [_digest_values(serialize_step(step)) for step in definition.steps]


def _digest_values(value: object) -> JsonValue:
    """Replace each value with its digest. That is enough to recognise a step, and keeps no secret that it contains."""
    if isinstance(value, Mapping):
        return {str(key): _digest_values(child) for key, child in value.items()}
    if isinstance(value, list | tuple):
        return [_digest_values(child) for child in value]
    return _digest(value)


def _digest_settings(definition: Definition) -> str:
    """Return a digest of the settings that affect what a step would do."""
    return _digest(
        (
            definition.name,
            definition.kind,
            definition.keeps_release,
            definition.inputs,
            definition.update_cadence_minutes,
        )
    )


def _digest(value: object) -> str:
    return salted_hmac("last-dry-run", repr(value), algorithm="sha256").hexdigest()[:16]


def _get_key(person: Person, playbook_id: UUID) -> str:
    return f"last-dry-run:{person.pk}:{playbook_id}"
