"""All user-facing text of the incident status page, the organisation's status page and subscriber emails.

Templates use `{% status_words as labels %}` and `{{ labels.LATE }}`. Phase names are the labels of `IncidentState`,
because the team sees the same ones.
"""

from __future__ import annotations

from apps.incidents.states import IncidentState

S = IncidentState

# Public description of each incident phase.
PHASES = {
    S.INVESTIGATING: "We are looking into it.",
    S.IDENTIFIED: "We know the cause and are fixing it.",
    S.ROLLING_BACK: "We are rolling back a recent change. You do not need to do anything.",
    S.MONITORING: "The change has been rolled back. We are monitoring the result.",
    S.RESOLVED: "This is resolved. You do not need to do anything.",
}

ENDED_WHILE_FAILING = "We have ended our work on this. Some requests may still fail."

# Labels for the status of one component, and for the overall status, which is that of the worst component.
PARTS = {
    "working": "Working",
    "recovering": "Recovering",
    "degraded": "Slow or partly failing",
    "delayed": "Delayed",
    "failing": "Failing",
    "maintenance": "Under maintenance",
    "unknown": "Not confirmed",
}
ALL_PARTS = {
    "working": "No problems reported",
    "maintenance": "Maintenance is under way",
    "unknown": "We cannot confirm at the moment that everything works",
    "recovering": "Recovering",
    "degraded": "Some services have problems",
    "failing": "Some services are down",
}
ALL_THE_TIME = "working all the time"

# Incident status page.
WHERE_IT_STANDS = "Status"
PROMISED = "Next update by"
LATE = "The next update is overdue. It was due"
NOT_PROMISED = "No time is set for the next update."
NONE_PLANNED = "No further update is planned."
LAST_UPDATE = "Last update"
AFFECTED = "What is affected"
PART, NOW = "Part", "Now"
HOW_OFTEN = "How often it fails"
FAILING_REQUESTS = "Requests that fail"
EDITED = "edited"
UPDATES_HEADING = "Updates"
NEWEST_FIRST, OLDEST_FIRST = "Newest first", "Oldest first"
NOTHING_TOLD = "No updates yet"
NOTHING_WAS_TOLD = "No updates were posted"
IT_IS_OVER = "This was resolved before anything was posted here."
FIRST_WORDS_FOLLOW = "The first update will appear here."

# Organisation status page, and the banner that the organisation's applications embed.
AS_OF = "As of"
PROBLEM_WITH = "A problem with {part}"
DOES_NOT_WORK = "What does not work:"
WORDS_FOLLOW = f"{PHASES[S.INVESTIGATING]} Updates follow here."
MAIL_ME = "Email me updates"
IN_ORDER_AT = "Last measured in order:"
MAINTENANCE = "Planned maintenance"
MAINTENANCE_CHANGED, MAINTENANCE_CANCELLED = "Maintenance changed", "Maintenance cancelled"
AFFECTS = "Affects:"
YOUR_TIME = "Your time:"
CANCELLED, OVER = "cancelled", "over"
DAYS_SHOWN = "The last 90 days"
NO_PARTS = "Nothing is shown here yet."
BEFORE = "Past incidents"
NOTHING_BEFORE = "Nothing in the last 90 days"
HISTORY_HINT = "Past incidents stay here."
FEED, CALENDAR = "Feed", "Calendar"
WORKING_ON = "We are working on it: {title}."

# Page footer.
FOR_PEOPLE_OF = "This page is for people of"
FOR_WHOEVER_HAS_IT = "Everybody with this link can read this page"
UPDATES_ITSELF = "This page updates automatically."
TIMES_ARE_IN = "Times are in"
GET_MAILS = "Get updates by email"
GETS_MAILS = "Updates go to your mailbox"
PRINT = "Print"
TO_INCIDENT = "Incident"
TO_EVERYTHING = "Status page"

# Subscriber emails.
ABOUT_INCIDENT = "about “{title}”"
ABOUT_ALL = "when something does not work"
MAIL_QUESTION = "Confirm status emails from {name}"
MAIL_QUESTION_TEXT = """\
Somebody asked {name} to send status emails to this address {about}.

To get them, confirm within a day:
{page}

If this was not you, do nothing. We will not write again.
"""
MAIL_KNOWN = "You already get status emails from {name}"
MAIL_KNOWN_TEXT = """\
You already get emails from {name} {about}. Somebody has asked for them again.

Change or stop them:
{page}
"""
MAIL_PROMISED = "Next update by {time}."
MAIL_PAGE = "Status page:\n{page}"

# Invalid links.
LINK_BROKEN = "This link is not complete, or was changed on its way. Copy it again from the {source} that brought it."
LINK_OVER = "This link {ended}. Ask the person who gave it to you for a new one."
EXPIRED, WITHDRAWN = "has expired", "was withdrawn"
NO_PAGE = "There is no status page at this address."
