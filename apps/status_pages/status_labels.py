"""All user-facing text of the incident status page, the organisation's status page and subscriber emails.

Templates use `{% status_labels as labels %}` and `{{ labels.UPDATE_OVERDUE }}`. Phase names are the labels of
`IncidentState`. No text says that readers need to do nothing, because only a person can know that.
"""

from __future__ import annotations

from typing import NamedTuple

from apps.incidents.states import IncidentState
from apps.playbooks.definition import Operation
from rollback_portal.sdk.shortening import LOSS_NOTICE_LABEL

S = IncidentState

# Public description of each incident phase, which holds whatever the run does.
PHASES = {
    S.INVESTIGATING: "We are investigating this issue.",
    S.IDENTIFIED: "We have identified the cause.",
    S.ROLLING_BACK: "We are working to restore the service.",
    S.MONITORING: "We are monitoring the results.",
    S.RESOLVED: "This incident has been resolved.",
}

# The stage that the stakeholder timeline displays for each phase. Stored states, feeds and the API keep the phases.
STAGES: dict[str, str] = {
    S.INVESTIGATING: "Investigating",
    S.IDENTIFIED: "Fixing",
    S.ROLLING_BACK: "Fixing",
    S.MONITORING: "Monitoring",
    S.RESOLVED: "Resolved",
}


class OperationText(NamedTuple):
    """An operation as a noun, while it runs, and once it is verified."""

    noun: str
    ongoing: str = ""
    done: str = ""


ROLLBACK = OperationText("rollback", "We are rolling back a recent change.", "The change has been rolled back.")
FIX = OperationText("fix", "We are releasing a fix.", "We have released a fix.")
CONFIGURATION = OperationText("configuration change", "We are reverting a setting.", "We have reverted a setting.")
OTHER_OPERATION = OperationText("procedure")
OPERATIONS = {
    Operation.RESTORE_DATA: OperationText(
        "data restore",
        "We are restoring data from a backup. Recent changes may be lost.",
        "We have restored data from a backup. Recent changes may be missing.",
    ),
    Operation.CHANGE_DATA: OperationText("data change", "We are changing stored data.", "We have changed stored data."),
    Operation.ROLL_BACK: ROLLBACK,
    Operation.ROLL_BACK_BACKEND: ROLLBACK,
    Operation.ROLL_BACK_CONFIGURATION: CONFIGURATION,
    Operation.REVERT_CONFIGURATION: CONFIGURATION,
    Operation.ROLL_FORWARD: FIX,
    Operation.RESET_BRANCH: FIX,
    Operation.REVERT_PULL_REQUEST: FIX,
    Operation.SHIP_BUILD: FIX,
    Operation.TURN_OFF_FLAGS: OperationText(
        "feature change", "We are turning off a feature.", "We have turned off a feature."
    ),
    Operation.TURN_ON_FLAGS: OperationText(
        "feature change", "We are turning on a feature.", "We have turned on a feature."
    ),
    Operation.CHANGE_FLAGS: OperationText(
        "feature change", "We are changing which features are on.", "We have changed which features are on."
    ),
}
MAINTENANCE_MODE_ON = "The service is in maintenance mode while we work on it."
MAINTENANCE_MODE_UNCONFIRMED = "The service may be in maintenance mode while we work on it."

ENDED_WHILE_FAILING = "We have closed this incident. Some requests may still fail."

# Heading and optional sentence of each automatic timeline entry. `{run}` is the noun of an `OperationText`.
MILESTONES = {
    "declared": ("Investigation started", ""),
    "approved": ("{run} approved", ""),
    "started": ("{run} started", ""),
    "next_stage": ("{run} in progress", "Stage {stage} of {stages}."),
    "delayed": ("{run} delayed", "The {run} is on hold and has not finished."),
    "resumed": ("{run} resumed", ""),
    "undoing": ("{run} being undone", "We are undoing the changes that the {run} made."),
    "failed": ("{run} failed", "The {run} could not be completed."),
    "cancelled": ("{run} cancelled", "The {run} was cancelled before it finished."),
    "superseded": ("{run} replaced", ""),
    "finished": ("{run} finished", ""),
    "checks_failed": ("{run} failed its follow-up checks", "Checks after the {run} found a problem."),
    "monitoring": ("Monitoring", ""),
    "investigating": ("Investigation resumed", ""),
    "resolved": ("Resolved", "This incident has been resolved."),
    "resolved_while_failing": ("Resolved", ENDED_WHILE_FAILING),
    "reopened": ("Reopened", "This incident has been reopened. We are investigating."),
    "merged": ("Merged", "This incident was combined with another report of the same issue."),
}

# Labels for the status of one component, now and on a day of its history.
PARTS = {
    "working": "Operational",
    "recovering": "Recovering",
    "degraded": "Degraded performance",
    "delayed": "Delayed",
    "failing": "Outage",
    "partial_outage": "Disruption",  # the default for a P1, which may be slow, partly down or down
    "major_outage": "Major outage",
    "maintenance": "Maintenance",
    "unknown": "Unknown",
}
DAY_STATES = {
    **{state: PARTS[state] for state in ("working", "maintenance", "degraded", "partial_outage", "major_outage")},
    "no_data": "No data",
}

# The overall status is that of the worst component. The headline names the components that have it.
ALL_OPERATIONAL = "All systems operational"
OVERALL_STATUS_LABELS = {**PARTS, "maintenance": "Maintenance in progress", "unknown": "Status unknown"}
TWO_COMPONENTS = "{} and {}"
MANY_COMPONENTS = "{count} of {total} components"

# Incident status page.
NEXT_UPDATE = "Next update"
NEXT_UPDATE_DUE = "Next update by"
NEXT_UPDATE_OVERDUE = "Update overdue since"
UPDATE_OVERDUE = "Overdue since"
NO_UPDATE_SCHEDULED = "Not scheduled"
NO_NEXT_UPDATE = "No update scheduled"
FAILED_CHECKS = "Recent checks found errors"
INSTRUCTIONS = "What you need to do"
INSTRUCTIONS_KEPT = f"“{INSTRUCTIONS}” is still shown. Anyone who may send updates can withdraw it in the portal."
DATA_LOSS_NOTICE = LOSS_NOTICE_LABEL
RESOLVED_AFTER, RUN_DURATION = "Resolved after", "in"
OPEN_INCIDENT, ALSO_OPEN = "Still open", "Also open"
OTHER_OPEN_INCIDENTS = "Other open incidents"
READ_POSTMORTEM = "Read post-mortem"
PROGRESS = "Progress"
LAST_UPDATE = "Updated"
SINCE, NOW = "Since", "Now"
AFFECTED, LED_BY = "Affects", "Led by"
AFFECTED_SERVICES = "Affected services"
EARLIER_UPDATES = "Earlier updates"
ERROR_RATE_HEADING = "Error rate"
FAILING_REQUESTS = "Failed requests"
EDITED = "edited"
UPDATES_HEADING = "Updates"
UPDATE = "Update"
NEWEST_FIRST, OLDEST_FIRST = "Newest first", "Oldest first"

# Stakeholder home.
NO_OPEN_INCIDENTS = "No open incidents"
FULL_HISTORY = "View all"
SERVICES = "Services"
RESOLVED_IN = "resolved in"
MORE = "more"

# Organisation status page, and the banner that the organisation's applications embed.
AS_OF = "As of"
GENERIC_INCIDENT_TITLE = "Issue affecting {part}"
UPDATES_TO_FOLLOW = "Updates will be posted here."
SUBSCRIBE_TO_INCIDENT = "Subscribe to this incident"
CHECKS_FAILING_SINCE = "Automated checks have been failing since"
LAST_OPERATIONAL = "Last confirmed operational:"
MAINTENANCE = "Scheduled maintenance"
MAINTENANCE_CHANGED, MAINTENANCE_CANCELLED = "Maintenance updated", "Maintenance cancelled"
AFFECTS = "Affected components:"
CANCELLED, COMPLETED = "cancelled", "completed"
COMPONENTS_HEADING = "Components"
DAYS_AGO, TODAY = "days ago", "Today"
DAY_UNITS = "day,days"
UPTIME, NO_UPTIME = "uptime", "Uptime not available"  # also if there is data, but no day that counts
MONITORED = "monitored"
UPTIME_HEADING = "How uptime is calculated"
UPTIME_METHOD = (
    "Uptime is the share of time outside the disruptions and major outages that this page shows. Degraded performance "
    "and maintenance do not count as downtime. Days without data are left out; they do not count as up. No percentage "
    "is shown while data is being reviewed."
)
NO_COMPONENTS = "No components have been added yet."
PAST_INCIDENTS = "Past incidents"
PAST_MAINTENANCE = "Past maintenance"
NO_PAST_INCIDENTS = "No past incidents were reported in the last 90 days"
HISTORY_HINT = "Resolved incidents appear here."
OLDER_INCIDENTS_OMITTED = "Only the most recent incidents are listed. Uptime includes all of them."
ATOM_FEED, RSS_FEED, CALENDAR = "Atom feed", "RSS feed", "Maintenance calendar"
FEED_DESCRIPTION = "Incidents and maintenance at {name}"
ONGOING_INCIDENT = "Ongoing incident: {title}."

# Page footer.
VISIBLE_TO_MEMBERS = "Visible to members of"
VISIBLE_WITH_LINK = "Anyone with the link can view this page"
TIMES_ARE_IN = "Times are in"
SUBSCRIBE = "Get updates"
MANAGE_SUBSCRIPTION = "Manage subscription"
PRINT = "Print"
INCIDENT_LINK = "Incident"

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

# Notices to past recipients.
WITHDRAWN = "No longer listed as affecting you"
REINSTATED = "Affecting you again"
INCIDENT_WITHDRAWN_BODY = "This incident is no longer listed as affecting you or the services that you follow."
INCIDENT_REINSTATED_BODY = "This incident is again listed as affecting you or the services that you follow."
INCIDENT_NOT_FOLLOWED = "Updates about this incident are no longer posted here."
MAINTENANCE_WITHDRAWN_BODY = "This maintenance is no longer listed for the services that you follow."
MAINTENANCE_CANCELLED_BODY = "This maintenance has been cancelled."
MAINTENANCE_ENDED = "Maintenance ended"
MAINTENANCE_ENDED_BODY = "The maintenance window has ended."

# Invalid links.
LINK_INVALID = "This link is incomplete or invalid. Copy the full link from the original {source}."
LINK_INACTIVE = "This link {ended}. Ask the sender for a new link."
EXPIRED, REVOKED = "has expired", "has been revoked"
NO_PAGE = "Status page not found."


class MessageText(NamedTuple):
    """The subject line and plain-text body of an outgoing message."""

    subject: str
    body: str
