"""Cachet adapter: opens, updates and resolves incidents and sets components on a self-hosted page."""

from __future__ import annotations

from collections.abc import Mapping

from rollback_portal.adapters.cachet import outcomes, preflight
from rollback_portal.adapters.cachet.client import API, COMPONENT_STATES, INCIDENT_STATES, get_component, get_state_name
from rollback_portal.adapters.cachet.search import (
    append_marker,
    find_incident,
    find_incident_by_marker,
    find_update_by_marker,
    get_name,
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


class Cachet(StatusPageProvider):
    """A Cachet 3 instance."""

    slug = "cachet"
    name = "Cachet"
    default_base_url = API.default_base_url
    address_example = "https://status.example.com"
    credentials = (
        Field(
            "token",
            "API token",
            source="Cachet dashboard → API keys.",
            scope="incidents.manage, incident-updates.manage and components.manage.",
        ),
    )
    actions = build_status_page_actions(name, COMPONENT_STATES, create_options=(COMPONENTS, NOTIFY))
    roles = ("status",)
    component_states = COMPONENT_STATES
    support = "https://github.com/cachethq/cachet/discussions"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Run the read-only check of the version, components and token."""
        return preflight.check_connection(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report whether the requested incident, update or component status exists (DESIRED) or not (OTHER).

        A post is recognised by `attempt.marker`, a unique ID that is hidden in its text.
        """
        if call.action == "component_status":
            return _observe_component(access, call)
        if call.action == "resolve":
            return _observe_resolution(access, call)
        if not attempt:  # the step has not run yet, so there is no post to look for
            return Observation(ObservedState.OTHER, "Not posted to the status page yet.", {"written": "no"})
        if call.action == "create":
            marked_resource = find_incident_by_marker(access, attempt.marker)
        else:
            incident = find_incident(access, call.parameters["incident"])
            marked_resource = find_update_by_marker(access, incident, attempt.marker) if incident else None
        if not marked_resource:
            return Observation(
                ObservedState.OTHER, "No post from this step was found on the status page.", {"written": "no"}
            )
        subject = "The incident is" if call.action == "create" else "The update is"
        return Observation(
            ObservedState.DESIRED,
            f"{subject} on the status page.",
            identity={"written": "yes"},  # compared between observations to detect drift
            readings={"id": sanitise_text(marked_resource["id"])},  # only displayed
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Look up the target, then send a single write request."""
        if call.action == "component_status":
            return self._set_component_status(access, call, attempt)
        if call.action == "create":
            return self._create_incident(access, call, attempt)
        incident = read_status_page_prerequisite(lambda: find_incident(access, call.parameters["incident"]))
        if incident is None:
            message = (
                f"Incident “{sanitise_text(call.parameters['incident'])}” not found on the status page. "
                "Nothing was sent."
            )
            return rejected_outcome(message, needs_operator=True)
        return self._add_incident_update(access, call, attempt, incident)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the status page URL."""
        return access.base_url

    def _create_incident(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Post a new incident. Its message has a hidden marker, by which it is found if the response is lost."""
        parameters = call.parameters
        state = INCIDENT_STATES[parameters.get("status") or "investigating"]
        body: dict[str, object] = {
            "name": parameters["name"],
            "message": append_marker(parameters["body"], attempt.marker),
            "status": state,
            "visible": True,  # otherwise only signed-in users can see it
            "notifications": parameters.get("notify") is not False,  # on unless explicitly disabled
        }
        if component_states := parameters.get("components"):
            body["components"] = read_status_page_prerequisite(lambda: _serialize_components(access, component_states))
        response = API.mutate(access, attempt, "POST", "/api/incidents", body=body)
        name = sanitise_text(parameters["name"])
        operation = f"create incident “{name}”"
        success_message = f"Created incident “{name}” in Cachet."
        return outcomes.classify_response(
            response,
            API.extract_error_text(access, response),
            operation,
            success_message,
            expected={"name": parameters["name"], "status": state},
        )

    def _add_incident_update(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, incident: dict[str, object]
    ) -> Outcome:
        name = sanitise_text(get_name(incident))
        if call.action == "resolve":
            status = "resolved"
            operation = f"resolve “{name}”"
            success_message = f"Resolved “{name}” in Cachet."
        else:
            status = call.parameters.get("status") or get_state_name(incident, INCIDENT_STATES) or "investigating"
            operation = f"update “{name}”"
            success_message = f"Posted an update to “{name}” in Cachet."
        # The marker is a hidden unique ID, by which the update can be found if the response is lost.
        message = append_marker(call.parameters["body"], attempt.marker)
        body: dict[str, object] = {"status": INCIDENT_STATES[status], "message": message}
        response = API.mutate(access, attempt, "POST", f"/api/incidents/{incident['id']}/updates", body=body)
        error_text = API.extract_error_text(access, response)
        expected_attributes = {"status": body["status"]}
        return outcomes.classify_response(response, error_text, operation, success_message, expected_attributes)

    def _set_component_status(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        page_component = read_status_page_prerequisite(lambda: get_component(access, call.parameters["component"]))
        name = sanitise_text(get_name(page_component))
        state = call.parameters["status"]
        body = {"status": COMPONENT_STATES[state]}
        component_id = int(str(page_component["id"]))
        response = API.mutate(access, attempt, "PUT", f"/api/components/{component_id}", body=body)
        operation = f"set {name} to {outcomes.format_state(state)}"
        success_message = f"Set {name} to {outcomes.format_state(state)} in Cachet."
        return outcomes.classify_response(
            response,
            API.extract_error_text(access, response),
            operation,
            success_message,
            expected={"id": dig(page_component, "attributes", "id"), **body},
        )


def _serialize_components(access: ConnectionConfig, states: Mapping[str, str]) -> list[dict[str, int]]:
    """Return an incident's component states in Cachet's format. Raises ProviderError."""
    ids_by_name = {name: int(str(get_component(access, name)["id"])) for name in states}
    return [{"id": ids_by_name[name], "status": COMPONENT_STATES[state]} for name, state in states.items()]


def _observe_component(access: ConnectionConfig, call: ActionCall) -> Observation:
    page_component = get_component(access, call.parameters["component"])
    state = get_state_name(page_component, COMPONENT_STATES)
    if not state:
        return Observation(ObservedState.UNREADABLE, "Cachet did not return the component's status.")
    observed_state = ObservedState.DESIRED if state == call.parameters["status"] else ObservedState.OTHER
    return Observation(
        observed_state,
        f"{sanitise_text(get_name(page_component))} is {outcomes.format_state(state)}.",
        {"status": state},
    )


def _observe_resolution(access: ConnectionConfig, call: ActionCall) -> Observation:
    incident = find_incident(access, call.parameters["incident"])
    if incident is None:
        message = f"Incident “{sanitise_text(call.parameters['incident'])}” is not on the status page yet."
        return Observation(ObservedState.OTHER, message, {"resolved": "no"})
    state = get_state_name(incident, INCIDENT_STATES)
    if not state:
        return Observation(ObservedState.UNREADABLE, "Cachet did not return the incident's status.")
    is_resolved = state == "resolved"
    message = f"“{sanitise_text(get_name(incident))}” is {outcomes.format_state(state)}."
    return Observation(
        ObservedState.DESIRED if is_resolved else ObservedState.OTHER,
        message,
        {"resolved": "yes" if is_resolved else "no"},
    )
