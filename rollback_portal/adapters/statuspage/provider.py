"""Statuspage adapter: creates, updates and resolves public incidents, and sets component statuses."""

from __future__ import annotations

from typing import Any

from rollback_portal.adapters.statuspage import outcomes, preflight
from rollback_portal.adapters.statuspage.client import (
    API,
    COMPONENT_STATES,
    get_component,
    get_error_text,
    get_page_path,
    resolve_component_ids,
)
from rollback_portal.adapters.statuspage.search import (
    build_marked_metadata,
    find_incident,
    find_incident_by_marker,
    has_marker,
)
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Field,
    Finding,
    Observation,
    ObservedState,
    Outcome,
    Parameter,
)
from rollback_portal.sdk.outcomes import (
    always_returns_observation,
    always_returns_outcome,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.shared.status_pages import (
    COMPONENTS,
    NOTIFY,
    StatusPageProvider,
    build_status_page_actions,
    read_status_page_prerequisite,
)

CLOSED_STATUSES = ("resolved", "postmortem", "completed")
IMPACT = Parameter("impact", "Impact", kind="choice", choices=("none", "minor", "major", "critical"), required=False)


class Statuspage(StatusPageProvider):
    """Adapter for one Atlassian Statuspage page."""

    slug = "statuspage"
    name = "Statuspage"
    default_base_url = API.default_base_url
    settings = (Field("page_id", "Page ID", help="Found in the page's management URL.", placeholder="abc123def456"),)
    credentials = (
        Field(
            "api_key",
            "API key",
            source="Statuspage → your avatar → API info.",
            scope="Keys have no scopes. Create a separate user for the portal who manages the page.",
        ),
    )
    actions = build_status_page_actions(
        name,
        COMPONENT_STATES,
        create_options=(IMPACT, COMPONENTS, NOTIFY),
        update_options=(COMPONENTS, NOTIFY),
        resolve_options=(NOTIFY,),
    )
    roles = ("status",)
    component_states = COMPONENT_STATES
    support = "https://support.atlassian.com/contact"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check the page, its components and its open incidents. Read-only."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Observe whether the requested incident, update or status exists."""
        if call.action == "component_status":
            return _observe_component(access, call)
        if call.action == "resolve":
            return _observe_resolution(access, call)
        if not attempt:
            # Nothing has been sent yet. Skip the lookup, since an earlier step may still have to create the incident.
            return Observation(ObservedState.OTHER, "Not posted to the status page yet.", {"written": "no"})
        return _observe_post(access, call, attempt.marker)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Look up the target, then send a single write request."""
        if call.action == "component_status":
            return self._set_component_status(access, call, attempt)
        if call.action == "create":
            return self._create_incident(access, call, attempt)
        incident = read_status_page_prerequisite(lambda: find_incident(access, call.parameters["incident"]))
        if incident is None or not isinstance(incident.get("id"), str):
            name = sanitise_text(call.parameters["incident"])
            text = f"Incident “{name}” not found on the status page. Nothing was sent."
            return rejected_outcome(text, needs_operator=True)
        return self._update_incident(access, call, attempt, incident)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the page's management console, or "" if the connection has a custom base URL."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        return f"https://manage.statuspage.io{get_page_path(access).removeprefix('/v1')}/incidents"

    def _create_incident(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        params = call.parameters
        body: dict[str, Any] = {
            "name": params["name"],
            "status": params.get("status") or "investigating",
            **_build_update_body(access, call),
            # The marker is this step's unique ID, by which a retry can find the incident.
            "metadata": build_marked_metadata(incident={}, marker=attempt.marker, action="create"),
        }
        if params.get("impact"):
            body["impact_override"] = params["impact"]
        if body.get("components"):
            body["component_ids"] = list(body["components"])
        response = API.mutate(access, attempt, "POST", f"{get_page_path(access)}/incidents", body={"incident": body})
        name = sanitise_text(params["name"])
        expected_fields = {"name": params["name"], "status": body["status"]}
        return outcomes.classify_incident_response(
            response,
            get_error_text(access, response),
            f"create incident “{name}”",
            f"Created incident “{name}” in Statuspage.",
            expected_fields,
        )

    def _update_incident(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, incident: dict[str, Any]
    ) -> Outcome:
        """Resolve the incident or post an update to it, depending on the call's action."""
        body = _build_update_body(access, call)
        name = sanitise_text(incident.get("name"))
        if call.action == "resolve":
            operation = f"resolve “{name}”"
            success_message = f"Resolved “{name}” in Statuspage."
            body["status"] = "resolved"
            # Whether resolving resets the components is undocumented, so reset them explicitly.
            components = incident.get("components") or []
            body["components"] = {str(dig(component, "id")): "operational" for component in components}
        else:
            operation = f"update “{name}”"
            success_message = f"Posted an update to “{name}” in Statuspage."
            # The marker is this step's unique ID, by which a retry can tell that the update was already posted.
            body["metadata"] = build_marked_metadata(incident, attempt.marker, "update")
            if call.parameters.get("status"):
                body["status"] = call.parameters["status"]

        path = f"{get_page_path(access)}/incidents/{incident['id']}"
        response = API.mutate(access, attempt, "PATCH", path, body={"incident": body})
        expected_fields = {"id": incident["id"]}
        if "status" in body:
            expected_fields["status"] = body["status"]
        return outcomes.classify_incident_response(
            response, get_error_text(access, response), operation, success_message, expected_fields
        )

    def _set_component_status(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        target_component = read_status_page_prerequisite(lambda: get_component(access, call.parameters["component"]))
        status = call.parameters["status"]
        path = f"{get_page_path(access)}/components/{target_component['id']}"
        response = API.mutate(access, attempt, "PATCH", path, body={"component": {"status": status}})
        return outcomes.classify_component_response(
            response,
            get_error_text(access, response),
            target_component["id"],
            sanitise_text(target_component.get("name")),
            status,
        )


def _build_update_body(access: ConnectionConfig, call: ActionCall) -> dict[str, object]:
    """Return the request fields of an incident update. Subscribers are notified unless `notify` is False."""
    params = call.parameters
    body: dict[str, object] = {"body": params["body"], "deliver_notifications": params.get("notify") is not False}
    requested_statuses = params.get("components") or {}
    component_statuses = read_status_page_prerequisite(lambda: resolve_component_ids(access, requested_statuses))
    if component_statuses:
        body["components"] = component_statuses
    return body


def _observe_post(access: ConnectionConfig, call: ActionCall, marker: str) -> Observation:
    """Report whether this step has created or updated the incident. It leaves its unique `marker` in the metadata."""
    if call.action == "create":
        incident = find_incident_by_marker(access, marker)
    else:
        incident = find_incident(access, call.parameters["incident"])
    if not incident or not has_marker(incident, marker):
        text = "No post from this step was found on the status page."
        return Observation(ObservedState.OTHER, text, {"written": "no"})

    name = sanitise_text(incident.get("name"))
    status = outcomes.format_status(incident.get("status"))
    text = f"Posted to incident “{name}” (current status: {status})."
    return Observation(ObservedState.DESIRED, text, {"written": "yes"}, {"incident": sanitise_text(incident.get("id"))})


def _observe_component(access: ConnectionConfig, call: ActionCall) -> Observation:
    target_component = get_component(access, call.parameters["component"])
    status = target_component.get("status")
    if not isinstance(status, str):
        return Observation(ObservedState.UNREADABLE, "Statuspage did not return the component's status.")
    observed_state = ObservedState.DESIRED if status == call.parameters["status"] else ObservedState.OTHER
    return Observation(
        observed_state,
        f"{sanitise_text(target_component.get('name'))} is {outcomes.format_status(status)}.",
        {"status": status},
    )


def _observe_resolution(access: ConnectionConfig, call: ActionCall) -> Observation:
    incident = find_incident(access, call.parameters["incident"])
    if incident is None:
        text = f"Incident “{sanitise_text(call.parameters['incident'])}” is not on the status page yet."
        return Observation(ObservedState.OTHER, text, {"resolved": "no"})
    status = incident.get("status")
    if not isinstance(status, str):
        return Observation(ObservedState.UNREADABLE, "Statuspage did not return the incident's status.")
    text = f"“{sanitise_text(incident.get('name'))}” is {outcomes.format_status(status)}."
    if status in CLOSED_STATUSES:
        return Observation(ObservedState.DESIRED, text, {"resolved": "yes"})
    return Observation(ObservedState.OTHER, text, {"resolved": "no"})
