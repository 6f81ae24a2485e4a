"""Requests rechecks after releases, verdicts and configuration changes, by following each organisation's audit log.

Unlike a signal, the log loses no change when a process stops, and it adds no work to the change itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.db.models import Model, Q, QuerySet

from apps.accounts import events as account_events
from apps.approvals import events as approval_events
from apps.chat import events as chat_events
from apps.databases import events as database_events
from apps.deployments import events as deployment_events
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, Service
from apps.detection import events as detection_events
from apps.detection.response import wake_if_tracked
from apps.drills import events as drill_events
from apps.drills.models import Drill
from apps.incidents import events as incident_events
from apps.incidents.models import AffectedEnvironment, Incident
from apps.notifications import events as notification_events
from apps.playbooks import events as playbook_events
from apps.providers import events as provider_events
from apps.providers.models import Connection, Runner
from apps.readiness import rechecks
from apps.readiness.models import EnvironmentReadiness
from apps.rollbacks import events as rollback_events
from apps.rollbacks.models import Rollback
from apps.status_pages import events as status_page_events
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.consumers import event_batch_handler
from apps.timeline.models import Event

MAX_URGENT_ENVIRONMENTS = 20  # a change that affects more must not delay the checks of releases and failures

MARK_EVENTS = (deployment_events.MARKED_GOOD, deployment_events.MARKED_UNFIT)  # they apply to the whole release
RELEASE_EVENTS = (
    *MARK_EVENTS,
    deployment_events.DEPLOYMENT_REGISTERED,
    deployment_events.DEPLOYMENT_CONFIRMED,
    deployment_events.DEPLOYMENT_MERGED,
    deployment_events.REFERENCE_CHANGED,
    deployment_events.WENT_LIVE,
    deployment_events.OBSERVED_LIVE,
    deployment_events.LIVE_AFTER_RUN,
    deployment_events.ROLLOUT_STALLED,
    deployment_events.LOCAL_ROLLBACK_REPORTED,
    deployment_events.VERIFIED,
    deployment_events.VERIFICATION_FAILED,
    deployment_events.VERDICT_WITHDRAWN,
    deployment_events.VERIFICATION_INCONCLUSIVE,
    deployment_events.VERIFICATION_SUSPENDED,
    deployment_events.VERIFICATION_RESTORED,
    deployment_events.PINNED,
    deployment_events.UNPINNED,
    incident_events.SUSPECTED,
    incident_events.SUSPECT_CLEARED,
    incident_events.RESOLVED,
    incident_events.CLOSED,
    incident_events.REOPENED,
    incident_events.MERGED,
    incident_events.MOVED,
    incident_events.FACTS_CORRECTED,
    rollback_events.SUCCEEDED,
    rollback_events.FAILED,
    rollback_events.CANCELLED,
    rollback_events.NEEDS_OPERATOR,
    rollback_events.PAUSED,
    rollback_events.RESUMED,
    drill_events.COMPLETED,
)
CONFIGURATION_EVENTS = (
    deployment_events.ENVIRONMENT_CREATED,
    deployment_events.ENVIRONMENT_CHANGED,
    deployment_events.ENVIRONMENT_RENAMED,
    deployment_events.ENVIRONMENT_RESTORED,
    deployment_events.SERVICE_CHANGED,
    deployment_events.SERVICE_RENAMED,
    deployment_events.SERVICE_RESTORED,
    deployment_events.FREEZE_CREATED,
    deployment_events.FREEZE_LIFTED,
    deployment_events.CONNECTION_MARKED_SEPARATE,
    deployment_events.PRODUCTION_ACCOUNT_RELEASED,
    detection_events.RULE_CREATED,
    detection_events.RULE_RETIRED,
    detection_events.WATCH_STARTED,
    detection_events.WATCH_ENDED,
    detection_events.PRE_APPROVAL_GRANTED,
    detection_events.PRE_APPROVAL_EXPIRED,
    detection_events.PRE_APPROVAL_ENDED,
    provider_events.CREATED,
    provider_events.CHANGED,
    provider_events.CHECKED,
    provider_events.REMOVED,
    provider_events.CREDENTIALS_REPLACED,
    provider_events.CREDENTIALS_WITHHELD,
    provider_events.CREDENTIALS_RELEASED,
    provider_events.RUNNER_CHANGED,
    provider_events.RUNNER_ENROLLED,
    provider_events.RUNNER_REVOKED,
    provider_events.RUNNER_DISCONNECTED,
    provider_events.RUNNER_RECONNECTED,
    provider_events.RUNNER_OUTDATED,
    provider_events.RUNNER_UPGRADED,
    provider_events.RUNNER_INVENTORY_CHANGED,
    playbook_events.PUBLISHED,
    playbook_events.SHIPPED,
    playbook_events.CONFIRMED,
    playbook_events.RETIRED,
    playbook_events.REINSTATED,
    playbook_events.FILE_DELETED,
    playbook_events.FILE_RESTORED,
    playbook_events.UNLINKED,
    approval_events.RULE_CREATED,
    approval_events.RULE_CHANGED,
    approval_events.RULE_RETIRED,
    approval_events.DEFAULT_RULE_CREATED,
    approval_events.DEFAULT_RULE_ACTIVATED,
    approval_events.DEFAULTS_ADOPTED,
    approval_events.CONTROL_CHANGED,
    approval_events.BREAK_GLASS_CONFIGURED,
    approval_events.BREAK_GLASS_DISABLED,
    approval_events.CHANGES_APPROVED,
    approval_events.CHANGES_REVIEWED,
)
APPROVER_EVENTS = (
    account_events.PERSON_ADDED,
    account_events.PERSON_JOINED,
    account_events.PERSON_RENAMED,
    account_events.PERSON_DEACTIVATED,
    account_events.PERSON_REACTIVATED,
    account_events.PERSON_ERASED,
    account_events.MARKED_NOT_DUPLICATE,
    account_events.CONTACT_CHANGED,
    account_events.EMAIL_CHANGED,
    account_events.ROLE_ASSIGNED,
    account_events.ROLE_REVOKED,
    account_events.ROLE_CHANGED,
    account_events.ROLE_GRANT_CHANGED,
    account_events.ROLE_SUBSTITUTES_CHANGED,
    account_events.ROTATION_SET,
    account_events.OVERRIDE_CREATED,
    account_events.OVERRIDE_ENDED,
    incident_events.DECLARED,
    incident_events.SEVERITY_CHANGED,
    incident_events.PRIVACY_ASSESSED,
    incident_events.REASSESSMENT_CONFIRMED,
    chat_events.CHAT_LINKED,
    chat_events.CHAT_UNLINKED,
    notification_events.CHANNEL_FAILED,
    notification_events.CHANNEL_RECOVERED,
    notification_events.DEVICE_ADDED,
    notification_events.DEVICE_REMOVED,
    status_page_events.ROUTE_CREATED,
    status_page_events.ROUTE_RETIRED,
)
TARGET_EVENTS = (
    deployment_events.HOST_STATUS_CHANGED,
    deployment_events.TARGETS_CHANGED,
    database_events.SCHEMA_STATUS_CHANGED,
    database_events.EXEMPTION_RECORDED,
    database_events.EXEMPTION_REVOKED,
)
MARK_KINDS = frozenset(kind.name for kind in MARK_EVENTS)
SCOPED_MODELS = (Environment, Deployment, Service, Incident, Rollback, Drill, Connection, Runner)


@event_batch_handler("request readiness checks", *RELEASE_EVENTS, *CONFIGURATION_EVENTS, *APPROVER_EVENTS)
def request_checks(events: Sequence[Event]) -> None:
    changed_ids = _list_changed_environment_ids(events)
    organisation_id, dependent = events[0].organisation_id, _filter_dependent_environments(events)
    _request_rechecks(organisation_id, changed_ids, dependent)
    # What changes readiness can also change whether a rollback would start automatically.
    wake_if_tracked(
        Environment.objects.filter(Q(pk__in=changed_ids) | Q(pk__in=dependent), organisation=organisation_id)
    )


@event_batch_handler("recheck rollback targets", *TARGET_EVENTS)
def recheck_targets(events: Sequence[Event]) -> None:
    environment_ids = _list_subject_ids(events, Environment)
    rechecks.request_recheck_if_started(environment_ids)
    wake_if_tracked(Environment.objects.filter(pk__in=environment_ids))


def _request_rechecks(organisation_id: UUID, changed_ids: Sequence[UUID], dependent: QuerySet[Environment]) -> None:
    """Request readiness rechecks of the environments that changed and of those affected indirectly (`dependent`)."""
    rechecks.create_missing_rows(changed_ids)
    is_changed = Q(environment__in=changed_ids)
    # A dependent environment whose first check has not started needs no request, since that check sees the change.
    needs_indirect_recheck = rechecks.HAS_STARTED & Q(environment__in=dependent)
    rows = EnvironmentReadiness.objects.filter(organisation=organisation_id, environment__archived_at=None)
    affected = rows.filter(is_changed | needs_indirect_recheck)

    is_bulk_change = affected.count() > MAX_URGENT_ENVIRONMENTS
    if not is_bulk_change:
        rechecks.mark_requested(affected, is_urgent=True)
        return
    # Urgent rechecks jump the queue, so limit them to the changed environments. Marking all rows first locks them in
    # one ordered statement, which avoids a deadlock.
    rechecks.mark_requested(affected, is_urgent=False)
    rechecks.mark_requested(rows.filter(is_changed), is_urgent=True)


def _list_changed_environment_ids(events: Sequence[Event]) -> list[UUID]:
    """Return the environments that the events, or their deployments, are about."""
    deployments = Deployment.objects.filter(pk__in=_list_subject_ids(events, Deployment))
    return [*_list_subject_ids(events, Environment), *deployments.values_list("environment", flat=True)]


def _filter_dependent_environments(events: Sequence[Event]) -> QuerySet[Environment]:
    """Return the environments that the events affect indirectly, such as through a connection, runner or service.

    The caller restricts the result to the organisation.
    """
    scoped_subject_kinds = {get_subject_kind(model) for model in SCOPED_MODELS}
    has_organisation_wide_event = any(event.subject_kind not in scoped_subject_kinds for event in events)
    if has_organisation_wide_event:
        return Environment.objects.all()
    connection_ids = _list_subject_ids(events, Connection)
    # A connection that no environment uses may serve the whole organisation. Marking one as separate, or ending its
    # mark, also affects the production environments that share its credential.
    affects_others = Q(uses=None) | Q(separate_version__isnull=False)
    if Connection.objects.filter(affects_others, pk__in=connection_ids).exists():
        return Environment.objects.all()

    runner_ids = _list_subject_ids(events, Runner)
    links = EnvironmentConnection.objects.filter(
        Q(connection__in=connection_ids) | Q(connection__runner__in=runner_ids)
    )
    uses_changed_connection = Q(pk__in=links.values("environment"))
    is_in_changed_service = Q(service__in=_list_service_ids(events))
    return Environment.objects.filter(uses_changed_connection | is_in_changed_service)


def _list_service_ids(events: Sequence[Event]) -> list[UUID]:
    """Return the IDs of the services in which these events affect the rollback readiness of every environment.

    Such events are about a service, an incident, a rollback or a drill, or mark a deployment as known good or bad.
    """
    mark_events = [event for event in events if event.kind in MARK_KINDS]
    marked_deployments = Deployment.objects.filter(pk__in=_list_subject_ids(mark_events, Deployment))
    incident_ids = _list_subject_ids(events, Incident)
    rollbacks = Rollback.objects.filter(pk__in=_list_subject_ids(events, Rollback))
    drills = Drill.objects.filter(pk__in=_list_subject_ids(events, Drill), environment__isnull=False)
    return [
        *_list_subject_ids(events, Service),
        *marked_deployments.values_list("service", flat=True),
        *Incident.objects.filter(pk__in=incident_ids).values_list("service", flat=True),
        *AffectedEnvironment.objects.filter(incident__in=incident_ids).values_list("environment__service", flat=True),
        *rollbacks.values_list("environment__service", flat=True),
        *drills.values_list("environment__service", flat=True),
    ]


def _list_subject_ids(events: Sequence[Event], model: type[Model]) -> list[UUID]:
    subject_kind = get_subject_kind(model)
    return list({UUID(event.subject_id) for event in events if event.subject_kind == subject_kind})
