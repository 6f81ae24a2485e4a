"""Audit event kinds for updates and status pages. An update's event is visible to the update's audience."""

from dataclasses import dataclass

from apps.timeline.event_kinds import EventDetails, register_event_kind

UPDATE_POSTED = register_event_kind("update.posted", "{actor} posted an update for {whom}: {text}")
UPDATE_CORRECTED = register_event_kind("update.corrected", "{actor} edited an update for {whom}: {text}")
UPDATE_PROPOSED = register_event_kind("update.proposed", "{actor} requested approval of an update for {whom}: {text}")
INSTRUCTIONS_WITHDRAWN = register_event_kind(
    "update.instructions_withdrawn", "{actor} withdrew the instructions of an update"
)
DATA_LOSS_NOTICE_WITHDRAWN = register_event_kind(
    "update.data_loss_notice_withdrawn", "{actor} withdrew the data loss notice of an update"
)
INCIDENT_MARKED_PRIVATE = register_event_kind(
    "incident.kept_from_public", "{actor} marked the incident as not public: {reason}"
)
DATA_LOSS_UPDATE_WRITTEN = register_event_kind(
    "update.data_loss_written", "{actor} wrote an update about the data loss"
)
DATA_LOSS_ANNOUNCED = register_event_kind(
    "incident.data_loss_announced", "{actor} confirmed that stakeholders were told about the data loss"
)
MAINTENANCE_ANNOUNCED = register_event_kind(
    "maintenance.announced", "{actor} scheduled maintenance from {since} to {until}: {title}"
)
MAINTENANCE_CHANGED = register_event_kind(
    "maintenance.changed", "{actor} updated maintenance “{title}”, now scheduled from {since} to {until}"
)
MAINTENANCE_CANCELLED = register_event_kind("maintenance.cancelled", "{actor} cancelled maintenance “{title}”")
LINK_SHARED = register_event_kind("link.shared", "{actor} created a share link for {whom}")
LINK_REVOKED = register_event_kind("link.revoked", "{actor} revoked a share link for {whom}")
PAGE_OPENED = register_event_kind("status_page.opened", "{actor} published the status page. Components: {parts}")
PAGE_CLOSED = register_event_kind("status_page.closed", "{actor} unpublished the status page")
PAGE_CHANGED = register_event_kind("status_page.changed", "{actor} updated the status page. Components: {parts}")
OUTAGE_SETTING_CHANGED = register_event_kind(
    "status_page.outage_setting_changed", "{actor} turned {setting} measured outages on the status page"
)
OUTAGE_REVIEWED = register_event_kind("outage.reviewed", "{actor} marked failed checks of {environment} as {label}")
SUBSCRIBER_EMAILS_DISABLED = register_event_kind(
    "status_page.emails_disabled", "Subscriber emails were turned off, because their connection was removed"
)
LOGO_CHANGED = register_event_kind("status_page.logo_changed", "{actor} uploaded a status page logo")
LOGO_REMOVED = register_event_kind("status_page.logo_removed", "{actor} removed the status page logo")
ROUTE_CREATED = register_event_kind(
    "route.made", "{actor} created notification rule {name}, which sends updates for {whom} via {connection}"
)
ROUTE_RETIRED = register_event_kind("route.retired", "{actor} deleted notification rule {name}")
# Recorded only by earlier versions.
UPDATE_DEADLINE_SET = register_event_kind(
    "update.promised", "Message “{name}” set the next update deadline to {promised}"
)
UPDATE_OVERDUE = register_event_kind("update.overdue", "The status update due at {promised} is overdue")
SUBSCRIBERS_EMAILED = register_event_kind("subscribers.mailed", "Update queued for email delivery to {readers}")
START_NOTICE_QUEUED = register_event_kind(
    "subscribers.notified", "The notice “{title}” was queued for email delivery to {readers}"
)
SUBSCRIBER_ERASED = register_event_kind("subscribers.erased", "{actor} deleted a subscriber's email address")


@dataclass(frozen=True)
class UpdateDetails(EventDetails):
    """The details of `UPDATE_POSTED` and `UPDATE_CORRECTED`."""

    text: str
