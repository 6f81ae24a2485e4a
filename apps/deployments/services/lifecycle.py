"""Lifecycle of services and environments, including their freezes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Literal

from django.db import IntegrityError, transaction
from django.db.models import Model, Q
from django.db.models.functions import Now

from apps.accounts.baseline_entries import EntryKind, Selector, select_environment
from apps.accounts.dual_control import SensitiveChange, record_change, request_second_approval
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import APPROVE, APPROVE_RESTORES
from apps.accounts.permissions import Actor
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import void_request
from apps.approvals.rules import is_production
from apps.core.exceptions import ApplicationError
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import events, permissions, validation
from apps.deployments.freezes.kill_switch import create_switch, lock_organisation
from apps.deployments.freezes.shared_accounts import sync_blocked_connections
from apps.deployments.models import (
    DEFAULT_VERIFICATION_MINUTES,
    MONITORING_SOURCE,
    PREVIOUS_THRESHOLD_KEY,
    PUBLIC_URL_SOURCE,
    Environment,
    EnvironmentConnection,
    MonitoringChange,
    Service,
    parse_kind,
)
from apps.deployments.production.account_history import record_production_accounts
from apps.deployments.services.archive_guard import require_active_service
from apps.deployments.services.event_names import get_environment_names
from apps.deployments.services.locks import lock_environment
from apps.deployments.services.monitoring_settings import save_monitoring
from apps.deployments.services.prerequisites import set_requirement
from apps.deployments.services.renaming import rename_environment
from apps.deployments.services.runner_assignments import authorise_runner, describe_runner_access
from apps.deployments.services.trial_settings import TrialChange, save_trial_settings
from apps.providers.models import Connection
from apps.timeline.audit_log import DetailValue, record_event
from apps.web.pre_approval_tracking import report_suspensions, track_pre_approvals
from rollback_portal.runner.recovery_protocol import RESTARTABLE_SERVICES_KEY, RESTORE_POINTS_KEY

KIND_CHANGE_CONTROL = "environment.kind"


@transaction.atomic
def create_service(
    organisation: Organisation,
    *,
    by: Actor,
    slug: str,
    name: str,
    description: str = "",
    rto_minutes: int = 60,
    audience: str = "",
) -> Service:
    """Create a service with its recovery time objective.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the slug is in use.
    """
    permissions.may_manage_services(by).raise_if_denied()
    service = Service(
        organisation=organisation,
        slug=validation.clean_slug(slug, "slug"),
        name=clean_name(name, "name", limit=120),
        description=clean_text(description, "description", limit=2000, required=False),
        rto_minutes=validation.clean_rto_minutes(rto_minutes),
        audience=clean_text(audience, "audience", limit=200, required=False),
    )
    _insert_unique(service, f"A service with the slug “{service.slug}” already exists, or had it before a rename.")
    record_event(events.SERVICE_CREATED, service, by=by, service=service.name)
    return service


@transaction.atomic
def create_environment(
    service: Service,
    *,
    by: Actor,
    name: str,
    kind: str = "production",
    public_url: str = "",
    version_endpoint: Mapping[str, object] | None = None,
    connections: Mapping[str, Connection] | None = None,
    verification_minutes: int = DEFAULT_VERIFICATION_MINUTES,
    requires_verification_in: Environment | None = None,
    requires_rollback_readiness: bool = False,
    monitoring: MonitoringChange | None = None,
    target_trials: TrialChange | None = None,
) -> Environment:
    """Create an environment for a service. `connections` maps roles to connections.

    Freezes of a wider scope apply immediately, as do freezes on the provider accounts that it shares. Raises
    ForbiddenError, InvalidInputError, or ApplicationError if the name is in use.
    """
    permissions.may_manage_services(by).raise_if_denied()
    require_active_service(service)
    connections = connections or {}
    environment = Environment(
        organisation_id=service.organisation_id,
        service=service,
        name=validation.clean_slug(name, "name"),
        kind=parse_kind(kind),
        public_url=validation.clean_public_url(public_url, connections.get("hosting")),
        version_endpoint=validation.clean_version_endpoint(version_endpoint),
        verification_minutes=validation.clean_verification_minutes(verification_minutes),
        requires_rollback_readiness=requires_rollback_readiness,
    )
    role_connections = [
        (validation.validate_role(role, connection), connection) for role, connection in connections.items()
    ]

    _insert_unique(environment, f"{service.name} already has an environment named “{environment.name}”, or had one.")
    EnvironmentConnection.objects.bulk_create(
        EnvironmentConnection(
            organisation_id=service.organisation_id, environment=environment, role=role, connection=connection
        )
        for role, connection in role_connections
    )
    if monitoring:
        save_monitoring(environment, monitoring, old_url=environment.public_url)
    create_switch(environment)  # the kill switch through which freezes stop its rollbacks
    set_requirement(environment, requires_verification_in)
    for role, connection in role_connections:
        authorise_runner(environment, role, connection, by=by, is_new=True)
    record_production_accounts(environment)
    sync_blocked_connections(environment.organisation_id)
    record_event(events.ENVIRONMENT_CREATED, environment, by=by, environment=environment.name, service=service.name)
    _set_outage_notifications(environment, monitoring, by)
    if changes := ", ".join(save_trial_settings(environment, target_trials, monitoring)):
        details: dict[str, DetailValue] = {"changes": changes, "sources": []}
        record_event(events.ENVIRONMENT_CHANGED, environment, details, by=by, **get_environment_names(environment))
    record_change(environment.organisation_id, by, *select_environment(environment.pk))
    return environment


@transaction.atomic
@track_pre_approvals
def change_environment(
    environment: Environment,
    *,
    by: Actor,
    name: str | None = None,
    kind: str | None = None,
    public_url: str | None = None,
    version_endpoint: Mapping[str, object] | None = None,
    connections: Mapping[str, Connection | None] | None = None,
    verification_minutes: int | None = None,
    requires_verification_in: Environment | Literal["unchanged"] | None = "unchanged",
    requires_rollback_readiness: bool | None = None,
    monitoring: MonitoringChange | None = None,
    target_trials: TrialChange | None = None,
) -> Environment:
    """Update the given settings and leave the rest. Mapping a role to None removes its connection.

    Changing the kind away from production needs a second person's approval, and is applied only once approved.
    Approved plans keep the connections that they named. Raises ForbiddenError, InvalidInputError, or
    ApplicationError if the name is in use.
    """
    # Lock the approval requests first, in the same order as voters do.
    open_requests = _lock_open_requests(environment) if kind is not None else []
    environment = _lock_for_change(environment, new_name=name)
    permissions.may_manage_services(by).raise_if_denied()

    if name is not None:
        rename_environment(environment, name, by=by)
    changes = []
    old_kind, old_url, old_threshold = environment.kind, environment.public_url, environment.error_threshold_percent
    old_sources = _get_sources(environment)  # its URLs and connections, so that the event can list the changed ones
    if kind is not None:
        changes += _change_kind(environment, parse_kind(kind), open_requests, by)
    changes += _set_public_url(environment, public_url, connections or {})
    changes += _set_verification_settings(environment, version_endpoint, verification_minutes)
    if requires_verification_in != "unchanged":
        changes += set_requirement(environment, requires_verification_in)
    changes += _set_readiness_requirement(environment, requires_rollback_readiness)
    has_new_kind = environment.kind != old_kind  # False while the change awaits approval
    changes += _change_connections(environment, connections or {}, by, has_new_kind=has_new_kind)
    # After the connections, because new secret headers are bound to the hosting runner.
    monitoring_changes = save_monitoring(environment, monitoring or MonitoringChange(), old_url=old_url)
    changes += monitoring_changes
    changes += save_trial_settings(environment, target_trials, monitoring)
    _set_outage_notifications(environment, monitoring, by)

    if changes:
        changed_sources = _list_changed_sources(environment, old_sources)
        if monitoring_changes:
            changed_sources.append(MONITORING_SOURCE)
        if monitoring_changes or PUBLIC_URL_SOURCE in changed_sources:
            environment.monitoring_revision += 1
        environment.save(
            update_fields=["kind", "public_url", "version_endpoint", "verification_minutes", "monitoring_revision"]
        )
        details: dict[str, DetailValue] = {"changes": ", ".join(changes), "sources": changed_sources}
        if environment.error_threshold_percent != old_threshold:
            details[PREVIOUS_THRESHOLD_KEY] = old_threshold
        record_event(events.ENVIRONMENT_CHANGED, environment, details, by=by, **get_environment_names(environment))
        selectors = [Selector(EntryKind.CONNECTION, environment.pk, role) for role in connections or {}]
        selectors += [Selector(EntryKind.NAMES, environment.pk)] if environment.public_url != old_url else []
        record_change(environment.organisation_id, by, Selector(EntryKind.ENVIRONMENT, environment.pk), *selectors)
    return environment


def _lock_for_change(environment: Environment, new_name: str | None) -> Environment:
    """Lock the organisation and then the environment, and return the reloaded environment."""
    # The organisation's lock stops a concurrent deployment freeze from missing a connection that is being changed.
    lock_organisation(environment.organisation_id)
    if new_name is not None and new_name != environment.name:
        # A rename needs a stronger row lock than `lock_environment` takes, and upgrading later could deadlock.
        Environment.objects.select_for_update().get(pk=environment.pk)
    return lock_environment(environment)


def _change_connections(
    environment: Environment, connections: Mapping[str, Connection | None], by: Actor, *, has_new_kind: bool
) -> list[str]:
    """Set the connections by role, refresh what depends on them or on the kind, and describe each change."""
    record_production_accounts(environment)  # the old connections' accounts must still count as production
    hosting_links = environment.connections.filter(role="hosting", connection=connections.get("hosting"))
    has_new_host = "hosting" in connections and not hosting_links.exists()
    changes = _set_roles(environment, connections, by)
    if changes and has_new_host:
        _clear_hosting_state(environment)
    if changes or has_new_kind:
        record_production_accounts(environment)  # and so must the new ones
        sync_blocked_connections(environment.organisation_id)
    return changes


def _set_public_url(
    environment: Environment, public_url: str | None, new_connections: Mapping[str, Connection | None]
) -> list[str]:
    """Validate and set a changed URL without saving, and describe the change."""
    if public_url is None or public_url == environment.public_url:
        return []
    current_hosting = Connection.objects.filter(uses__environment=environment, uses__role="hosting").first()
    url = validation.clean_public_url(public_url, new_connections.get("hosting", current_hosting))
    if url == environment.public_url:
        return []
    environment.public_url = url
    return [f"public URL {url}" if url else "public URL removed"]


def _set_verification_settings(
    environment: Environment, version_endpoint: Mapping[str, object] | None, minutes: int | None
) -> list[str]:
    """Validate and set the values that are not None, without saving. Return a description of each change."""
    changes = []
    if version_endpoint is not None:
        endpoint = validation.clean_version_endpoint(version_endpoint)
        if endpoint != environment.version_endpoint:
            environment.version_endpoint = endpoint
            changes.append("version endpoint")
    if minutes is not None and minutes != environment.verification_minutes:
        _keep_window_of_past_periods(environment)
        environment.verification_minutes = validation.clean_verification_minutes(minutes)
        changes.append(f"verification window {minutes} min")
    return changes


def _keep_window_of_past_periods(environment: Environment) -> None:
    """Store the current verification window on the live periods that have ended or have already outlasted it."""
    minutes = environment.verification_minutes
    is_past = Q(ended_at__isnull=False) | Q(started_at__lte=Now() - timedelta(minutes=minutes))
    environment.live_periods.filter(is_past, verification_minutes=None).update(verification_minutes=minutes)


def _change_kind(environment: Environment, kind: str, open_requests: list[ApprovalRequest], by: Actor) -> list[str]:
    """Change the environment's kind and return descriptions of what changed.

    A change to a non-production kind may need a second person's approval. Nothing changes while that is pending.
    """
    if kind == environment.kind:
        return []
    if not is_production(kind):
        is_pending = request_second_approval(_build_kind_change(environment, kind), by=by)
        if is_pending:
            return []
    return [_set_kind_and_void_requests(environment, kind, open_requests, by)]


def _clear_hosting_state(environment: Environment) -> None:
    """Discard what the previous hosting provider reported: the deployments it did not list, faults and any rollout."""
    not_listed_by_old_provider = environment.deployments.filter(confirmed=False)
    not_listed_by_old_provider.update(confirmed=None)  # unknown until the new provider lists its deployments
    environment.host_report.pop("live_problem", None)
    environment.host_report.pop("is_starting", None)
    environment.host_report.pop("is_switching", None)
    environment.host_report.pop("dependencies", None)
    environment.host_report.pop(RESTORE_POINTS_KEY, None)
    environment.host_report.pop(RESTARTABLE_SERVICES_KEY, None)
    environment.host_report.pop("processes", None)  # or every verification would wait for the next report
    has_unfinished_rollout = bool(environment.desired_id)
    if has_unfinished_rollout:
        environment.desired = None
        environment.stuck_reason = ""
        environment.host_report = {}
    environment.waiting_since = None
    environment.has_workers = False
    environment.save(update_fields=["desired", "stuck_reason", "host_report", "waiting_since", "has_workers"])


def _set_readiness_requirement(environment: Environment, is_required: bool | None) -> list[str]:
    """Save whether the deploy gate requires rollback readiness, and describe the change. None leaves it as it is."""
    if is_required is None or is_required == environment.requires_rollback_readiness:
        return []
    environment.requires_rollback_readiness = is_required
    environment.save(update_fields=["requires_rollback_readiness"])
    state = "required" if is_required else "no longer required"
    return [f"rollback readiness {state} at the deploy gate"]


def _set_outage_notifications(environment: Environment, change: MonitoringChange | None, by: Actor) -> None:
    """Save and audit the setting.

    It has its own event because it changes no measurement. `ENVIRONMENT_CHANGED` would count its author as someone who
    could have caused the next automatic proposal.
    """
    if change is None or change.notifies_outages is None or change.notifies_outages == environment.notifies_outages:
        return
    environment.notifies_outages = change.notifies_outages
    environment.save(update_fields=["notifies_outages"])
    details: dict[str, DetailValue] = {"state": "on" if environment.notifies_outages else "off"}
    record_event(events.OUTAGE_NOTIFICATIONS_CHANGED, environment, details, by=by, **get_environment_names(environment))


def _get_sources(environment: Environment) -> dict[str, object]:
    """Return where the environment's data comes from: its public URL, and the connection of each role."""
    connection_ids = dict(environment.connections.values_list("role", "connection"))
    return {PUBLIC_URL_SOURCE: [environment.public_url, environment.version_endpoint], **connection_ids}


def _list_changed_sources(environment: Environment, old_sources: Mapping[str, object]) -> list[str]:
    sources = _get_sources(environment)
    return sorted(name for name in {*sources, *old_sources} if sources.get(name) != old_sources.get(name))


def apply_approved_kind_change(by: Person, payload: Mapping[str, str]) -> None:
    """Change an environment's kind after a second person has approved it."""
    environment = Environment.objects.get(pk=payload["environment"], organisation_id=by.organisation_id)
    report_suspensions(environment)
    open_requests = _lock_open_requests(environment)
    lock_organisation(environment.organisation_id)
    environment = lock_environment(environment)
    permissions.may_manage_services(by).raise_if_denied()
    record_production_accounts(environment)  # its provider accounts must still count as production afterwards
    changes = _set_kind_and_void_requests(environment, parse_kind(payload["kind"]), open_requests, by)
    environment.save(update_fields=["kind"])
    sync_blocked_connections(environment.organisation_id)
    record_event(events.ENVIRONMENT_CHANGED, environment, by=by, changes=changes, **get_environment_names(environment))
    record_change(environment.organisation_id, by, Selector(EntryKind.ENVIRONMENT, environment.pk))


def _build_kind_change(environment: Environment, kind: str) -> SensitiveChange:
    """Describe a change to a non-production kind, which may need approval because it weakens the rules."""
    payload = {"environment": str(environment.pk), "kind": kind}
    title = f"Change {environment} from {environment.kind} to {kind}"
    affected_permissions = frozenset({APPROVE, APPROVE_RESTORES})
    detail = describe_runner_access(environment)
    return SensitiveChange(
        KIND_CHANGE_CONTROL,
        environment,
        title,
        payload,
        affected_permissions,
        detail,
        depends_on=select_environment(environment.pk),
    )


def _set_kind_and_void_requests(
    environment: Environment, kind: str, open_requests: Sequence[ApprovalRequest], by: Actor
) -> str:
    """Set the kind without saving, void the open approval requests and return a description of the change."""
    description = f"kind changed from {environment.kind} to {kind}"
    environment.kind = kind
    for approval_request in open_requests:
        void_request(
            approval_request, by=by, reason=f"{environment} is now a {kind} environment; submit the request again"
        )
    return description


def _lock_open_requests(environment: Environment) -> list[ApprovalRequest]:
    """Lock the environment's open approval requests that an approval rule decided. Rules can depend on its kind."""
    open_requests = ApprovalRequest.objects.filter(
        environment_id=environment.pk, state=ApprovalState.OPEN, rule__has_key="decided_by"
    )
    return list(open_requests.select_for_update(of=("self",)).order_by("pk"))


def _set_roles(environment: Environment, connections: Mapping[str, Connection | None], by: Actor) -> list[str]:
    """Add, replace or remove role connections. Return a description of each change."""
    links_by_role = {link.role: link for link in environment.connections.select_related("connection")}
    changes = []
    for role, connection in connections.items():
        existing = links_by_role.get(role)
        if connection is None:
            if existing:
                existing.delete()
                changes.append(f"{role} connection removed")
            continue
        validation.validate_role(role, connection)
        if existing is None or existing.connection_id != connection.pk:
            authorise_runner(environment, role, connection, by=by)
            EnvironmentConnection.objects.update_or_create(
                environment=environment,
                role=role,
                defaults={"connection": connection, "organisation_id": environment.organisation_id},
            )
            changes.append(f"{role} connection set to “{connection.name}”")
    return changes


def _insert_unique(instance: Model, conflict_message: str) -> None:
    try:
        with transaction.atomic():
            instance.save(force_insert=True)
    except IntegrityError:
        raise ApplicationError(f"{conflict_message} Nothing was changed.", code="already_there") from None
