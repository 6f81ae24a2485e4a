"""Which optional features an organisation uses. Defaults that the portal creates do not count as use."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum, auto

from django.contrib.postgres.fields import ArrayField
from django.db.models import Case, Exists, Func, Model, OuterRef, Q, TextField, Value, When

from apps.accounts.events import ROLE_CHANGED
from apps.accounts.models import (
    AccessReview,
    Grant,
    GroupMapping,
    Holiday,
    Organisation,
    Role,
    Rotation,
    ScimDirectory,
    Substitute,
    Token,
)
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.chat.models import ChatGroup, MentionPolicy
from apps.core.database_functions import database_function
from apps.deployments.models import Environment
from apps.deployments.models.verification import DEFAULT_VERIFICATION_MINUTES
from apps.detection.models import Alert, AlertRule, Watch
from apps.drills.models import Drill, DrillSchedule
from apps.incidents.models import Client, Incident, SeverityDefinition
from apps.metrics.models import Targets
from apps.notifications.models import ChannelFailure
from apps.postmortems.models import Postmortem
from apps.providers.models import RejectedDelivery
from apps.readiness.checks.approvers import UNREVIEWED_CHANGES_CAUSE
from apps.readiness.models import Problem
from apps.readiness.results import ReadinessState
from apps.status_pages.models import Maintenance, Route, StatusPage
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.models import Event
from apps.webhooks.models import WebhookEndpoint

MIN_INCIDENTS_FOR_INSIGHTS = 3


class Feature(StrEnum):
    """A feature that the menu shows only while it is in use or needs attention."""

    ACCESS_REVIEWS = auto()
    ALERTS = auto()
    ALERT_RULES = auto()
    AUTOMATIC_ROLLBACKS = auto()
    DRILLS = auto()
    GROUPS = auto()
    INSIGHTS = auto()
    NOTIFICATION_RULES = auto()
    ON_CALL = auto()
    POSTMORTEMS = auto()
    PROVISIONING = auto()
    ROLES = auto()
    SERVICE_TOKENS = auto()
    SEVERITIES = auto()
    STATUS_PAGE = auto()
    UNREVIEWED_CHANGES = auto()
    WEBHOOKS = auto()


@database_function(Organisation, ArrayField(TextField()))
def select_used_features() -> Func:
    """Select the features of the sidebar and its tabs. Every page runs this, so each test must stop at one row."""
    return _select_matching(
        {
            Feature.ALERTS: _has(Alert) | _has(RejectedDelivery),
            Feature.DRILLS: _has(Drill) | _has(DrillSchedule),
            Feature.INSIGHTS: _has(Incident, number=MIN_INCIDENTS_FOR_INSIGHTS) | _has(Targets),
            Feature.ON_CALL: _has(Rotation) | _has(Holiday) | ~Q(holiday_region=""),
            Feature.POSTMORTEMS: _has(Postmortem) | _has(Incident, resolved_at__isnull=False),
            Feature.STATUS_PAGE: _has(StatusPage, open=True) | _has(Maintenance),
        }
    )


@database_function(Organisation, ArrayField(TextField()))
def select_used_settings() -> Func:
    """Select the features of the settings menu. Only settings pages run this."""
    is_custom_role = ~Q(slug__in=[role.slug for role in STANDARD_ROLES])
    has_edited_role = _has(Event, subject_kind=get_subject_kind(Role), kind=ROLE_CHANGED.name)
    has_custom_verification = (
        ~Q(verification_minutes=DEFAULT_VERIFICATION_MINUTES)
        | Q(requires_verification_in__isnull=False)
        | Q(requires_rollback_readiness=True)
    )
    return _select_matching(
        {
            Feature.ACCESS_REVIEWS: _has(AccessReview) | Q(mfa_required_since__isnull=False),
            Feature.ALERT_RULES: _has(AlertRule, retired_at=None) | _has(Alert),
            Feature.AUTOMATIC_ROLLBACKS: (
                _has(Watch, ended_at=None) | _has(Environment, has_custom_verification, archived_at=None)
            ),
            Feature.GROUPS: _has(GroupMapping),
            Feature.NOTIFICATION_RULES: (
                _has(Route, retired_at=None) | _has(MentionPolicy) | _has(ChatGroup) | _has(ChannelFailure)
            ),
            Feature.PROVISIONING: _has(ScimDirectory),
            Feature.ROLES: _has(Role, is_custom_role) | has_edited_role | _has(Grant) | _has(Substitute),
            Feature.SERVICE_TOKENS: _has(Token, person=None, revoked_at=None),
            Feature.SEVERITIES: _has(SeverityDefinition) | _has(Client),
            Feature.UNREVIEWED_CHANGES: _has(
                Problem, ~Q(state=ReadinessState.READY), cause__startswith=f"{UNREVIEWED_CHANGES_CAUSE}:"
            ),
            Feature.WEBHOOKS: _has(WebhookEndpoint),
        }
    )


def _has(model: type[Model], *conditions: Q, **lookups: object) -> Q:
    return Q(Exists(model._base_manager.filter(*conditions, organisation=OuterRef("pk"), **lookups)))


def _select_matching(conditions: Mapping[Feature, Q]) -> Func:
    cases = [Case(When(condition, then=Value(feature.value))) for feature, condition in conditions.items()]
    return Func(*cases, template="array_remove(ARRAY[%(expressions)s], NULL)", output_field=ArrayField(TextField()))
