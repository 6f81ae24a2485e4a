"""Action definitions of the PagerDuty adapter."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, ResourceKind, Risk, ValueFormat

MAX_SUMMARY_LENGTH = 1024
INCIDENT_PARAMETER = Parameter(
    "incident", "Incident", help="The PagerDuty incident ID or number.", resource=ResourceKind.INCIDENT
)
INCIDENT_OR_KEY_PARAMETERS = (
    Parameter(
        "incident",
        "Incident",
        required=False,
        help="The PagerDuty incident ID or number. Leave blank to use the deduplication key.",
        resource=ResourceKind.INCIDENT,
    ),
    Parameter("key", "Deduplication key", required=False, help="The key used to trigger the incident."),
)
TRIGGER = Action(
    name="trigger",
    title="Page on-call responders",
    parameters=(
        Parameter("summary", "Summary", help="Up to 1024 characters.", value_format=ValueFormat.MESSAGE),
        Parameter(
            "key",
            "Deduplication key",
            required=False,
            help="A custom key that later steps can use to acknowledge or resolve the incident.",
        ),
        Parameter(
            "details",
            "Details",
            required=False,
            help="Shown with the incident in PagerDuty.",
            value_format=ValueFormat.TEXT,
        ),
        Parameter(
            "url",
            "Link",
            required=False,
            help="A URL that responders can open from the incident.",
            value_format=ValueFormat.URL,
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.KEYED,
    undo="Resolve the incident in PagerDuty. Responders have already been paged.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=2,
)
NOTE = Action(
    name="note",
    title="Add a note to an incident",
    parameters=(INCIDENT_PARAMETER, Parameter("content", "Text", value_format=ValueFormat.TEXT)),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Delete the note in PagerDuty.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=2,
)
ACKNOWLEDGE = Action(
    name="acknowledge",
    title="Acknowledge an incident",
    parameters=INCIDENT_OR_KEY_PARAMETERS,
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Remove the acknowledgement in PagerDuty, or wait for the service's acknowledgement timeout.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=2,
)
RESOLVE = replace(
    ACKNOWLEDGE,
    name="resolve",
    title="Resolve an incident",
    parameters=(
        *INCIDENT_OR_KEY_PARAMETERS,
        Parameter(
            "resolution",
            "Resolution",
            required=False,
            help="Shown in the incident timeline.",
            value_format=ValueFormat.TEXT,
        ),
    ),
    risk=Risk.DISRUPTIVE,
    undo="Reopen the incident in PagerDuty, or page again.",
)
STATUS_UPDATE = Action(
    name="status_update",
    title="Send a status update to stakeholders",
    parameters=(
        INCIDENT_PARAMETER,
        Parameter("message", "Message", value_format=ValueFormat.TEXT),
        Parameter("subject", "Subject", required=False, value_format=ValueFormat.TEXT),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Send a correction. Stakeholders have already been notified.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=0,
    max_attempts=1,
)
REQUEST_RESPONDERS = Action(
    name="request_responders",
    title="Add responders to an incident",
    parameters=(
        INCIDENT_PARAMETER,
        Parameter("message", "Message", value_format=ValueFormat.TEXT),
        Parameter("users", "Users", kind="list", required=False, help="PagerDuty user IDs."),
        Parameter(
            "policies", "Escalation policies", kind="list", required=False, help="PagerDuty escalation policy IDs."
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Cancel the request in PagerDuty. Responders have already been notified.",
    usual_seconds=2,
    timeout_seconds=30,
    settle_seconds=2,
)
ACTIONS = (TRIGGER, NOTE, ACKNOWLEDGE, RESOLVE, STATUS_UPDATE, REQUEST_RESPONDERS)
