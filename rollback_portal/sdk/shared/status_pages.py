"""Shared code for status page adapters: actions, parameter validation, inverse calls and prerequisite reads."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    IdempotencyClass,
    Observation,
    Parameter,
    Provider,
    ProviderError,
    Reversibility,
    Risk,
    ValueFormat,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import sanitise_text

MAX_STATUS_PAGE_TEXT_LENGTHS = {"name": 255, "body": 25_000}  # characters
OPEN_INCIDENT_STATUSES = ("investigating", "identified", "monitoring")
BODY = Parameter("body", "Message", help="Shown to visitors and subscribers.", value_format=ValueFormat.TEXT)
COMPONENTS = Parameter(
    "components",
    "Components",
    kind="json",
    required=False,
    help='Statuses by component name or ID, for example {"API": "partial_outage"}.',
)
NOTIFY = Parameter("notify", "Notify subscribers", kind="yes_no", required=False, help="Defaults to yes.")
T = TypeVar("T")


class StatusPageProvider(Provider):
    """A provider with the actions `create`, `update`, `resolve` and `component_status`."""

    component_states: Collection[str] = ()

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of text lengths and component states."""
        return super().validate_action(call) or _validate_parameters(call.parameters, self.component_states)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores the component's previous status, or None."""
        if call.action != "component_status":
            return None
        previous_status = baseline.identity.get("status")
        if previous_status not in self.component_states or previous_status == call.parameters["status"]:
            return None
        return ActionCall("component_status", {**call.parameters, "status": previous_status})

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Warn that notifications already sent to subscribers cannot be recalled."""
        return ("Notifications already sent to status page subscribers cannot be recalled.",)


def build_status_page_actions(
    provider_name: str,
    component_states: Collection[str],
    *,
    create_options: Sequence[Parameter],
    update_options: Sequence[Parameter] = (),
    resolve_options: Sequence[Parameter] = (),
) -> tuple[Action, ...]:
    """Return the four status page actions. The options are the extra parameters that the provider supports."""
    incident_help = f"The {provider_name} incident ID, or the exact name of an open incident."
    incident = Parameter("incident", "Incident", help=incident_help, value_format=ValueFormat.TEXT)
    status = Parameter("status", "Status", kind="choice", choices=OPEN_INCIDENT_STATUSES, required=False)
    initial_status = replace(status, help="Defaults to investigating.")
    new_status = replace(status, help="Leave blank to keep the current status.")
    create = Action(
        name="create",
        title="Create a status page incident",
        parameters=(Parameter("name", "Name", value_format=ValueFormat.TEXT), BODY, initial_status, *create_options),
        risk=Risk.SAFE,
        idempotency_class=IdempotencyClass.FINDABLE,  # after a lost response, the result can be found by its marker
        undo=f"Resolve the incident or delete it in {provider_name}. Subscribers have already been notified.",
        usual_seconds=2,
        timeout_seconds=180,
        settle_seconds=2,
    )
    update = replace(
        create,
        name="update",
        title="Update a status page incident",
        parameters=(incident, BODY, new_status, *update_options),
        undo=f"Edit the update in {provider_name}. Subscribers have already been notified.",
    )
    resolve = replace(
        create,
        name="resolve",
        title="Resolve a status page incident",
        parameters=(incident, BODY, *resolve_options),
        idempotency_class=IdempotencyClass.ABSOLUTE,  # sets a state, so it is safe to repeat
        undo="Post an update with a different status. Subscribers have already been notified.",
    )
    component_status = replace(
        resolve,
        name="component_status",
        title="Set a status page component's status",
        parameters=(
            Parameter("component", "Component", help="The component ID or exact name."),
            Parameter("status", "Status", kind="choice", choices=tuple(component_states)),
        ),
        undo="Restore the previous status.",
        inverse="component_status",
        reversibility=Reversibility.AUTOMATIC,
    )
    return create, update, resolve, component_status


def read_status_page_prerequisite(read: Callable[[], T]) -> T:
    """Call `read` before a write, converting transient errors to NotSentError.

    AccessDeniedError propagates, so the write is rejected and not retried.
    """
    try:
        return read()
    except AccessDeniedError, NotSentError:
        raise
    except ProviderError as error:
        raise NotSentError(f"{error} Nothing was changed.") from None


def _validate_parameters(parameters: Mapping[str, Any], states: Collection[str]) -> Sequence[str]:
    """Return errors for texts that are too long and for an invalid `components` mapping."""
    errors = []
    for name, max_length in MAX_STATUS_PAGE_TEXT_LENGTHS.items():
        if len(parameters.get(name) or "") > max_length:
            errors.append(f"“{name}” must be at most {max_length} characters.")
    components = parameters.get("components")
    if components is None:
        return errors
    if not isinstance(components, dict):
        return [*errors, "“components” must map names to states."]
    for name, state in components.items():
        if state not in states:
            errors.append(
                f"Invalid state “{sanitise_text(state)}” for “{sanitise_text(name)}”: expected one of "
                f"{', '.join(states)}."
            )
    return errors
