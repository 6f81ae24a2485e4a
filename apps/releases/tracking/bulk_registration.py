"""Registers many deployments with the same result as `register_deployment`, but with shared reads and writes.

A deployment that is new, and affects nothing but which one is live, is decided in memory and stored with the others.
Any other goes through `register_deployment`, after those before it have been stored.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple, Protocol
from uuid import UUID

from django.db.models import Exists, QuerySet
from django.utils import timezone

from apps.accounts.permissions import Actor
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import SOURCE_REGISTRATION, Deployment, Environment, LivePeriod, Pin
from apps.health.models import Condition, SmokeTest, SmokeTestState
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.matching import Candidate
from apps.releases.tracking import live_history, registration_rules
from apps.releases.tracking.conditions import record_live_release
from apps.releases.tracking.confirmation import list_candidates
from apps.releases.tracking.live_release import LIVE_FIELDS, assign_live, assign_next_attempt
from apps.releases.tracking.registration import (
    NOW_LIVE_SUFFIX,
    build_deployment,
    can_imply_rollback,
    clean_registration,
    find_known_live_status,
    lock_for_registration,
    record_registration,
    register_deployment,
    request_confirmation,
)
from apps.releases.tracking.registration_matching import RegistrationContext, find_registered_deployment
from apps.releases.tracking.registration_rules import Registration
from apps.timeline.audit import atomic_batch, insert, update


class StoredCallback(Protocol):
    def __call__(self, deployment: Deployment, *, is_new: bool) -> None: ...


class RegistrationRequest(NamedTuple):
    """The arguments of `register_deployment`. The fields must include a reference and a time.

    Unless `is_barrier` is set, later requests may already have been stored when `on_stored` is called.
    """

    environment: Environment
    fields: Mapping[str, Any]
    may_go_live: bool
    on_stored: StoredCallback
    is_barrier: bool = False


class PendingDeployment(NamedTuple):
    deployment: Deployment
    live_status_suffix: str
    request: RegistrationRequest


@dataclass
class PendingEnvironment(RegistrationContext):
    """A locked environment as it will be once its pending deployments are stored."""

    pending_references: set[str] = field(default_factory=set)
    new_periods: list[LivePeriod] = field(default_factory=list)

    @cached_property
    def candidates(self) -> list[Candidate]:
        # One request's reference must not add a candidate for the others. A request that names one is not new anyway.
        return list_candidates(self.environment, None) if self.has_host else []

    @cached_property
    def has_pin_or_failed_test(self) -> bool:
        return bool(_fetch_if_pinned_or_failed(self.environment.pk))


@compiled_query
def _fetch_if_pinned_or_failed(environment_id: UUID) -> QuerySet[Environment, UUID]:
    pins = Pin.objects.filter(environment=environment_id)
    failed_tests = SmokeTest.objects.filter(live_period__environment=environment_id, state=SmokeTestState.FAILED)
    environments = Environment.objects.filter(Exists(pins) | Exists(failed_tests), pk=environment_id)
    return environments.values_list("pk", flat=True)


def register_deployments(requests: Sequence[RegistrationRequest], *, by: Actor) -> None:
    """Register the deployments in order, in the caller's transaction. Raises what `register_deployment` raises."""
    references = defaultdict(list)
    for request in requests:
        references[request.environment.pk].append(request.fields["reference"])
    contexts: dict[UUID, PendingEnvironment] = {}
    pending: list[PendingDeployment] = []
    for request in requests:
        environment = request.environment
        if environment.pk not in contexts:
            locked = lock_for_registration(environment, by)
            contexts[environment.pk] = PendingEnvironment(locked, references[environment.pk])
        prepared = _prepare(contexts[environment.pk], request)
        if prepared:
            pending.append(prepared)
        if prepared is None or request.is_barrier:
            _store(pending, list(contexts.values()), by)
            contexts, pending = {}, []
        if prepared is None:
            started_at = timezone.now()
            deployment = register_deployment(environment, by=by, may_go_live=request.may_go_live, **request.fields)
            request.on_stored(deployment, is_new=deployment.created_at >= started_at)
    _store(pending, list(contexts.values()), by)


def _prepare(context: PendingEnvironment, request: RegistrationRequest) -> PendingDeployment | None:
    """Apply the request to the context. Return None and change nothing if it needs `register_deployment`."""
    registration = clean_registration(context.environment, **request.fields)
    # Whether a pin holds a deployment back depends on its release, which it gets only when it is stored.
    if context.pin or not _is_new(context, registration):
        return None
    registration_rules.require_room_for_losses(None, registration)
    deployment = build_deployment(context, registration, is_used_in_portal=False)
    if deployment.deployed_at != registration.deployed_at:  # the clock was set back, so it depends on the stored times
        return None
    live_status_suffix = find_known_live_status(context, deployment, registration) if request.may_go_live else ""
    if live_status_suffix is None:
        if _has_side_effects_when_live(context, deployment, registration):
            return None
        _set_live(context, deployment)
        live_status_suffix = NOW_LIVE_SUFFIX
    context.pending_references.add(deployment.reference)
    return PendingDeployment(deployment, live_status_suffix, request)


def _is_new(context: PendingEnvironment, registration: Registration) -> bool:
    reference = registration.reference
    # The context has looked up only the references as they were given, before they were cleaned.
    if reference not in context.references or reference in context.pending_references or context.list_named(reference):
        return False
    live = context.environment.live
    if live and registration_rules.changes_configuration(live, registration, has_time=True):
        return False
    return find_registered_deployment(context, registration) is None


def _has_side_effects_when_live(
    context: PendingEnvironment, deployment: Deployment, registration: Registration
) -> bool:
    """Return whether `set_live` or the detection of a rollback could do more than `_set_live` does."""
    environment = context.environment
    return bool(
        registration.env_changes  # it may be a configuration change
        or can_imply_rollback(environment, deployment, registration)
        or environment.stored_fix_blocks
        or context.has_pin_or_failed_test  # it may clear a rollback mark, or inherit the failure of its release
    )


def _set_live(context: PendingEnvironment, deployment: Deployment) -> None:
    """Do what `set_live` does for a new deployment without such side effects, and leave the writes to `_store`."""
    environment, since = context.environment, deployment.deployed_at
    current = context.new_periods[-1] if context.new_periods else live_history.find_open_period(environment)
    context.new_periods.append(live_history.build_next_period(environment, current, deployment, since))
    assign_live(environment, deployment, since=since, source=SOURCE_REGISTRATION)
    assign_next_attempt(deployment, stored=deployment)
    deployment.served_at = deployment.went_live_at = since


def _store(pending: Sequence[PendingDeployment], contexts: Sequence[PendingEnvironment], by: Actor) -> None:
    if not pending:
        return
    live_changes = [context for context in contexts if context.new_periods]
    with atomic_batch():
        for deployment, live_status_suffix, _ in pending:
            insert(deployment)
            record_registration(deployment, live_status_suffix, by=by)
        for context in live_changes:
            update(context.environment, LIVE_FIELDS)
    LivePeriod.objects.bulk_create(period for context in live_changes for period in context.new_periods)
    # Linking one deployment links all of its service.
    for deployment in {row.deployment.service_id: row.deployment for row in pending}.values():
        link_deployment(deployment)
    request_confirmation(*(context for context in contexts if context.pending_references))
    # Nothing stands against these deployments yet, so there are only the conditions of earlier ones to end.
    open_conditions = Condition.objects.filter(environment__in=[row.environment for row in live_changes], until=None)
    affected_ids = set(open_conditions.values_list("environment", flat=True))
    for context in live_changes:
        if context.environment.pk in affected_ids:
            record_live_release(context.environment, timezone.now())
    for deployment, _, request in pending:
        request.on_stored(deployment, is_new=True)
