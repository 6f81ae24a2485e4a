"""Cachet action declarations. The action names are the same for all status page providers."""

from __future__ import annotations

from apps.providers.adapters.cachet.client import COMPONENT_STATES
from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, Reversibility, Risk

OPEN_INCIDENT_STATES = ("investigating", "identified", "monitoring")
INCIDENT = Parameter("incident", "Incident", help="Cachet's number, or the exact name of an incident that is open.")
BODY = Parameter("body", "Text", help="What visitors and subscribers read.")
COMPONENTS = Parameter(
    "components", "Components", kind="json", required=False, help='State by name or id: {"API": "partial_outage"}.'
)
NOTIFY = Parameter("notify", "Tell subscribers", kind="yes_no", required=False, help="Yes unless said otherwise.")

CREATE = Action(
    name="create",
    title="Open an incident on the status page",
    parameters=(
        Parameter("name", "Name"),
        BODY,
        Parameter(
            "status",
            "Status",
            kind="choice",
            choices=OPEN_INCIDENT_STATES,
            required=False,
            help="Investigating when empty.",
        ),
        COMPONENTS,
        NOTIFY,
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Resolve the incident, or delete it in Cachet; subscribers have been told.",
    usual_seconds=2,
    gives_up_seconds=180,
    settle_seconds=2,
)
UPDATE = Action(
    name="update",
    title="Add an update to an incident on the status page",
    parameters=(
        INCIDENT,
        BODY,
        Parameter(
            "status", "Status", kind="choice", choices=OPEN_INCIDENT_STATES, required=False, help="Stays when empty."
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Correct the update in Cachet; subscribers have been told.",
    usual_seconds=2,
    gives_up_seconds=180,
    settle_seconds=2,
)
RESOLVE = Action(
    name="resolve",
    title="Resolve an incident on the status page",
    parameters=(INCIDENT, BODY),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Add an update with another status; subscribers have been told.",
    usual_seconds=2,
    gives_up_seconds=180,
    settle_seconds=2,
)
COMPONENT_STATUS = Action(
    name="component_status",
    title="Set the status of a component on the status page",
    parameters=(
        Parameter("component", "Component", help="Its id or exact name."),
        Parameter("status", "Status", kind="choice", choices=tuple(COMPONENT_STATES)),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Set the status that it had before.",
    usual_seconds=2,
    gives_up_seconds=180,
    settle_seconds=2,
    inverse="component_status",
    reversibility=Reversibility.AUTOMATIC,
)
