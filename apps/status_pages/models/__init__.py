"""Models for status updates, the status page, maintenance and subscriptions."""

from apps.status_pages.models.maintenance import Maintenance, MaintenanceComponent, PendingMaintenance
from apps.status_pages.models.outages import Outage, OutageDecision, OutageDisclosure
from apps.status_pages.models.recipients import (
    NotifiedRecipient,
    NotifiedStatus,
    StartNotice,
    SubscribedComponent,
    Subscription,
)
from apps.status_pages.models.status_page import Component, DailyCheckSummary, StatusPage, StatusPageLogo
from apps.status_pages.models.updates import Link, PendingUpdate, PublicUpdateWaiver, Route, RouteTiming, Update
