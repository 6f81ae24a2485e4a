"""Audit event kinds for communications. An update's event is visible to the update's audience."""

from apps.timeline.event_kinds import register_event_kind

UPDATE_POSTED = register_event_kind("update.posted", "{actor} told {whom}: {text}")
UPDATE_CORRECTED = register_event_kind("update.corrected", "{actor} corrected what {whom} read: {text}")
UPDATE_PROPOSED = register_event_kind("update.proposed", "{actor} requested approval of an update for {whom}: {text}")
INCIDENT_MARKED_PRIVATE = register_event_kind(
    "incident.kept_from_public", "{actor} decided that this is not for the public: {reason}"
)
MAINTENANCE_ANNOUNCED = register_event_kind(
    "maintenance.announced", "{actor} announced maintenance from {since} to {until}: {title}"
)
MAINTENANCE_CHANGED = register_event_kind(
    "maintenance.changed", "{actor} changed the maintenance “{title}”, now from {since} to {until}"
)
MAINTENANCE_CANCELLED = register_event_kind("maintenance.cancelled", "{actor} cancelled the maintenance “{title}”")
LINK_SHARED = register_event_kind("link.shared", "{actor} made a link for {whom}")
LINK_REVOKED = register_event_kind("link.revoked", "{actor} revoked a link for {whom}")
PAGE_OPENED = register_event_kind("status_page.opened", "{actor} opened the status page to everybody, with {parts}")
PAGE_CLOSED = register_event_kind("status_page.closed", "{actor} closed the status page")
PAGE_CHANGED = register_event_kind("status_page.changed", "{actor} changed the status page, which shows {parts}")
ROUTE_CREATED = register_event_kind("route.made", "{actor} lets {name} hear what {whom} hear, by {connection}")
ROUTE_RETIRED = register_event_kind("route.retired", "{actor} stopped notifications to {name}")
UPDATE_DEADLINE_SET = register_event_kind(
    "update.promised", "The message “{name}” promises the next update by {promised}"
)
UPDATE_OVERDUE = register_event_kind("update.overdue", "The status update due at {promised} is overdue")
NOTICE_DELIVERED = register_event_kind("notice.delivered", "{channel} was told: {message}")
NOTICE_RESENT_UNVERIFIED = register_event_kind(
    "notice.sent_blindly",
    "{channel} is told, perhaps a second time, because nobody could read whether an earlier try had arrived: {message}",
)
CHANNEL_MENTIONS_CHANGED = register_event_kind(
    "loudness.changed", "{actor} has whole channels called at {everybody}, and who is there at {present}"
)
CHAT_GROUPS_SET = register_event_kind(
    "chat_group.named", "{actor} named the groups of {name} that are called for {roles}"
)
EXTERNAL_INCIDENT_LINKED = register_event_kind(
    "counterpart.named", "{actor} said that {reference} in {connection} goes with it"
)
CHAT_LINKED = register_event_kind("chat_account.linked", "{actor} lets {account} in {place} answer for them")
CHAT_UNLINKED = register_event_kind(
    "chat_account.ended", "{actor} no longer lets {account} in {place} answer for anybody"
)
DEVICE_ADDED = register_event_kind("device.added", "{actor} gets notifications on {device}")
DEVICE_REMOVED = register_event_kind("device.ended", "{name} gets no more notifications on {device}{because}")
SUBSCRIBERS_EMAILED = register_event_kind("subscribers.mailed", "The update goes by mail to {readers}")
SUBSCRIBER_ERASED = register_event_kind(
    "subscribers.erased", "{actor} erased the mail address of somebody who had subscribed"
)
NOTICE_FAILED = register_event_kind("notice.given_up", "{channel} could not be told: {message}. {why}")
