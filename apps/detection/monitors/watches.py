"""Starts, ends and configures watches, which respond to a playbook's triggers and to failed verifications."""

from __future__ import annotations

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.detection import events, pre_approvals
from apps.detection.models import Watch
from apps.detection.monitors.measurement import is_readable
from apps.detection.monitors.trigger import AUTO, MODE_LABELS, get_trigger_key, is_measurable
from apps.detection.monitors.trigger_conditions import record_triggers
from apps.detection.pre_approvals import PreApprovalTerms
from apps.incidents.lifecycle import parse_severity
from apps.playbooks.definition import Definition, PlaybookKind, Trigger
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.playbooks.views import describe_trigger
from apps.releases.verification import NO_SOURCE_ADVICE, can_verify
from apps.timeline.audit_log import record_event

DEFAULT_PLAYBOOK_SLUG = "instant-rollback"  # built in, and needs only a hosting connection


@transaction.atomic
def start(
    playbook: Playbook, environment: Environment, *, by: Person, severity: str, terms: PreApprovalTerms | None = None
) -> Watch:
    """Start evaluating the playbook's triggers in an environment. A met trigger proposes its rollback.

    The portal plans each proposal with the permissions of `by`. `severity` applies to the incident that is
    declared if none is open. `terms` also requests a pre-approval, for the same watch if it already exists. Raises
    `ForbiddenError`, `InvalidInputError`, or `ApplicationError` for a duplicate watch or a refused request.
    """
    may(by, PROPOSE, environment).raise_if_denied()
    require_active(environment)
    severity = parse_severity(by.organisation_id, severity)
    if reason := get_unwatchable_reason(playbook, environment, requests_pre_approval=terms is not None):
        raise InvalidInputError(f"{reason} Nothing was changed.", field="playbook")
    watch, is_new = Watch.objects.filter(ended_at=None).get_or_create(
        organisation_id=by.organisation_id,
        playbook=playbook,
        environment=environment,
        defaults={"severity": severity, "person": by, "next_check_at": database_now()},
    )
    if is_new:
        record_event(events.WATCH_STARTED, watch, by=by, playbook=playbook.name, environment=str(environment))
    elif terms is None or watch.severity != severity:
        raise ApplicationError(
            f"{playbook.name} is already monitored in {environment} at {watch.severity}. Nothing was changed."
        )
    if terms:
        pre_approvals.request_approval(watch, by=by, **terms._asdict())
    return watch


@transaction.atomic
def end(watch: Watch, *, by: Person) -> Watch:
    """Stop evaluating a playbook's triggers, and end any advance approval of its automatic rollback. Idempotent."""
    may(by, PROPOSE, watch.environment).raise_if_denied()
    pre_approvals.revoke(watch, by=by, reason="monitoring was disabled")
    watch = lock(watch)
    if watch.ended_at is None:
        watch.ended_at = timezone.now()
        watch.save(update_fields=["ended_at"])
        record_triggers(watch, [], watch.ended_at)
        record_event(events.WATCH_ENDED, watch, by=by, playbook=watch.playbook.name, environment=str(watch.environment))
    return watch


@transaction.atomic
def set_mode(watch: Watch, *, by: Person, key: str, mode: str) -> Watch:
    """Set the action taken when one trigger is met.

    Raises `ForbiddenError`, or `InvalidInputError` for an unknown trigger or mode.
    """
    may(by, PROPOSE, watch.environment).raise_if_denied()
    watch = lock(watch)
    trigger = next((candidate for candidate in list_triggers(watch) if get_trigger_key(candidate) == key), None)
    if trigger is None:
        raise InvalidInputError("This trigger no longer exists in the playbook. Nothing was changed.", field="trigger")
    if mode not in MODE_LABELS:
        raise InvalidInputError(f"Mode must be one of: {', '.join(MODE_LABELS)}. Nothing was changed.", field="mode")
    if watch.modes.get(key, AUTO) != mode:
        watch.modes = {**watch.modes, key: mode}
        watch.save(update_fields=["modes"])
        record_triggers(watch, [] if watch.ended_at else list_triggers(watch), timezone.now())
        description = trigger.text or describe_trigger(trigger)
        record_event(
            events.TRIGGER_MODE_SET, watch, by=by, trigger=description, environment=str(watch.environment), mode=mode
        )
    return watch


def list_triggers(watch: Watch) -> list[Trigger]:
    """Return the published revision's measurable triggers; none if the playbook is unpublished or retired."""
    playbook = watch.playbook
    if playbook.published is None or playbook.retired_at:
        return []
    return [trigger for trigger in get_definition(playbook.published).triggers if is_measurable(trigger)]


def lock(watch: Watch) -> Watch:
    """Reload the watch with a row lock that is held until the transaction ends."""
    watches = Watch.objects.select_related("environment__service", "playbook__published", "person")
    return watches.select_for_update(of=("self",)).get(pk=watch.pk, organisation_id=watch.organisation_id)


def get_unwatchable_reason(playbook: Playbook, environment: Environment, *, requests_pre_approval: bool) -> str:
    """Return why a playbook cannot be proposed automatically in an environment, or "" if it can."""
    if playbook.published is None or playbook.retired_at or playbook.kind != PlaybookKind.ROLLBACK:
        return f"{playbook.name} is not a published rollback playbook."
    definition = get_definition(playbook.published)
    connected_roles = frozenset(environment.connections.values_list("role", flat=True))
    if missing_roles := sorted(definition.required_roles - connected_roles):
        return f"{playbook.name} requires connections that {environment} does not have: {', '.join(missing_roles)}."
    required_inputs = [
        playbook_input.title or playbook_input.name
        for playbook_input in definition.inputs
        if playbook_input.required and playbook_input.default in (None, "")
    ]
    if required_inputs:
        return f"{playbook.name} has required inputs with no default value: {', '.join(required_inputs)}."
    triggers = [trigger for trigger in definition.triggers if is_measurable(trigger)]
    if any(is_readable(environment, trigger) for trigger in triggers):
        return ""
    problem = f"{playbook.name} has no triggers that can be measured in {environment}."
    if triggers and not requests_pre_approval:
        return problem
    blocker = get_verification_blocker(definition, environment)
    return f"{problem} {blocker}" if blocker else ""


def get_verification_blocker(definition: Definition, environment: Environment) -> str:
    """Return why no pre-approval would let a failed verification start the playbook, or ""."""
    if not can_verify(environment):
        return f"Releases are not verified. {NO_SOURCE_ADVICE}"
    return pre_approvals.get_ineligible_reason(definition)
