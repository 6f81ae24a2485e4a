"""All user-facing text of the incident status page, the organisation's status page and subscriber emails.

Templates use `{% status_labels as labels %}` and `{{ labels.UPDATE_OVERDUE }}`. Phase names are the labels of
`IncidentState`, because the team sees the same ones.
"""

from __future__ import annotations

from apps.incidents.states import IncidentState

S = IncidentState

# Public description of each incident phase.
PHASES = {
    S.INVESTIGATING: "We are investigating this issue.",
    S.IDENTIFIED: "We have identified the cause and are working on a fix.",
    S.ROLLING_BACK: "We are rolling back a recent change. No action is required on your part.",
    S.MONITORING: "The change has been rolled back. We are monitoring the results.",
    S.RESOLVED: "This incident has been resolved. No action is required on your part.",
}

ENDED_WHILE_FAILING = "We have closed this incident. Some requests may still fail."

# Labels for the status of one component, and for the overall status, which is that of the worst component.
PARTS = {
    "working": "Operational",
    "recovering": "Recovering",
    "degraded": "Degraded performance",
    "delayed": "Delayed",
    "failing": "Outage",
    "maintenance": "Maintenance",
    "unknown": "Unknown",
}
OVERALL_STATUS_LABELS = {
    "working": "All systems operational",
    "maintenance": "Maintenance in progress",
    "unknown": "Status of some systems is unknown",
    "recovering": "Recovering",
    "degraded": "Some systems are degraded",
    "failing": "Some systems are experiencing an outage",
}
ALL_THE_TIME = "no downtime"

# Incident status page.
STATUS_HEADING = "Status"
NEXT_UPDATE_BY = "Next update by"
UPDATE_OVERDUE = "Update overdue. Expected by"
NO_UPDATE_SCHEDULED = "No update is scheduled."
NO_FURTHER_UPDATES = "No further updates are planned."
LAST_UPDATE = "Last updated"
AFFECTED = "Affected components"
COMPONENT_COLUMN, STATUS_COLUMN = "Component", "Status"
ERROR_RATE_HEADING = "Error rate"
FAILING_REQUESTS = "Failed requests"
EDITED = "edited"
UPDATES_HEADING = "Updates"
NEWEST_FIRST, OLDEST_FIRST = "Newest first", "Oldest first"
NO_UPDATES_YET = "No updates yet"
NO_UPDATES_POSTED = "No updates were posted"
RESOLVED_WITHOUT_UPDATES = "This incident was resolved before any updates were posted."
FIRST_UPDATE_HINT = "The first update will appear here."

# Organisation status page, and the banner that the organisation's applications embed.
AS_OF = "As of"
GENERIC_INCIDENT_TITLE = "Issue affecting {part}"
AFFECTED_COMPONENTS = "Affected components:"
UPDATES_TO_FOLLOW = f"{PHASES[S.INVESTIGATING]} Updates will be posted here."
SUBSCRIBE_TO_INCIDENT = "Subscribe to this incident"
LAST_OPERATIONAL = "Last confirmed operational:"
MAINTENANCE = "Scheduled maintenance"
MAINTENANCE_CHANGED, MAINTENANCE_CANCELLED = "Maintenance updated", "Maintenance cancelled"
AFFECTS = "Affected components:"
YOUR_TIME = "Local time:"
CANCELLED, COMPLETED = "cancelled", "completed"
DAYS_SHOWN = "Last 90 days"
NO_COMPONENTS = "No components have been added yet."
PAST_INCIDENTS = "Past incidents"
NO_PAST_INCIDENTS = "No incidents in the last 90 days"
HISTORY_HINT = "Resolved incidents appear here."
FEED, CALENDAR = "Feed", "Calendar"
ONGOING_INCIDENT = "Ongoing incident: {title}."

# Page footer.
VISIBLE_TO_MEMBERS = "Visible to members of"
VISIBLE_WITH_LINK = "Anyone with the link can view this page"
AUTO_REFRESH = "This page updates automatically."
TIMES_ARE_IN = "Times are in"
SUBSCRIBE = "Subscribe to updates"
MANAGE_SUBSCRIPTION = "Manage subscription"
PRINT = "Print"
INCIDENT_LINK = "Incident"
STATUS_PAGE_LINK = "Status page"

# Subscriber emails.
ABOUT_INCIDENT = "about “{title}”"
ABOUT_ALL = "about incidents and maintenance"
CONFIRMATION_SUBJECT = "Confirm your subscription to {name} status updates"
CONFIRMATION_BODY = """\
We received a request to subscribe this email address to {name} status updates {about}.

Confirm your subscription within 24 hours:
{page}

If you did not request this, you can ignore this email. You will not be subscribed.
"""
ALREADY_SUBSCRIBED_SUBJECT = "You are already subscribed to {name} status updates"
ALREADY_SUBSCRIBED_BODY = """\
We received a subscription request for this email address, but you are already subscribed to {name} updates {about}.

Manage your subscription or unsubscribe:
{page}
"""
EMAIL_NEXT_UPDATE = "Next update by {time}."
EMAIL_STATUS_PAGE = "Status page:\n{page}"

# Invalid links.
LINK_INVALID = "This link is incomplete or invalid. Copy the full link from the original {source}."
LINK_INACTIVE = "This link {ended}. Ask the sender for a new link."
EXPIRED, REVOKED = "has expired", "has been revoked"
NO_PAGE = "Status page not found."
