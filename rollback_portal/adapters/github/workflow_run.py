"""Dispatches a GitHub Actions workflow and tracks the resulting run by its marker.

The workflow must include the marker in its `run-name`, which is checked in the workflow file before dispatching.
Otherwise a second dispatch could not be distinguished from the first.
"""

from __future__ import annotations

import base64
import binascii
from functools import partial
from urllib.parse import quote

from ruamel.yaml.error import YAMLError

from rollback_portal.adapters.github import outcomes, refs
from rollback_portal.adapters.github.client import API, get_json, get_repository_path, paginate
from rollback_portal.adapters.github.run_name import parse_run_name, uses_input
from rollback_portal.sdk.api_client import AccessDeniedError, quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.code_hosts import verify_workflow_run

MARKER_INPUT = "rollback_portal"
PASSING_CONCLUSIONS = ("success", "neutral", "skipped")


def _observe_run(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report the state of the workflow run that this attempt started. The attempt's unique marker is in its name."""
    _require_marker_support(access, call)
    run = _find_run_by_marker(access, call, attempt.marker) if attempt else None
    if run is None:
        return Observation(
            ObservedState.OTHER, f"This step has not started {describe_workflow(call)}.", identity={"run": "absent"}
        )
    return build_run_observation(call, run)


def build_run_observation(call: ActionCall, run: object) -> Observation:
    """Report a workflow run as DESIRED if it succeeded, and as OTHER if it failed or is still running.

    `identity` is compared between observations to detect changes; `readings` holds details for display.
    """
    status = refs.require_text(run, "status", expected="a run")
    conclusion = str(dig(run, "conclusion"))
    readings = {"page": str(dig(run, "html_url") or ""), "run": dig(run, "id"), "commit": dig(run, "head_sha")}
    if status != "completed":
        approval_note = " It is waiting for environment approval on GitHub." if status == "waiting" else ""
        message = f"The run of {describe_workflow(call)} has not finished ({status.replace('_', ' ')}).{approval_note}"
        return Observation(
            ObservedState.OTHER, message, identity={"run": "started"}, readings=readings, in_progress=True
        )
    observed_state = ObservedState.DESIRED if conclusion == "success" else ObservedState.OTHER
    return Observation(
        observed_state,
        f"The run of {describe_workflow(call)} finished: {conclusion}.",
        identity={"run": conclusion},
        readings={**readings, "conclusion": conclusion},
    )


def _dispatch_with_marker(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    read_prerequisite(partial(_require_marker_support, access, call))
    return send_dispatch(access, call, attempt, {**serialize_inputs(call), _get_marker_input(call): attempt.marker})


def send_dispatch(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, inputs: dict[str, str]
) -> Outcome:
    """Start the workflow. Raises NotSentError or ResponseLostError, or a read error before anything is sent."""
    ref = str(call.parameters.get("ref") or read_prerequisite(partial(refs.get_production_branch, access)))
    body: dict[str, object] = {"ref": ref, "inputs": inputs}
    is_enterprise_server = access.base_url.rstrip("/").endswith("/v3")
    if not is_enterprise_server:  # GitHub Enterprise Server rejects this field
        body["return_run_details"] = True
    path = f"{get_repository_path(access)}{get_workflow_path(call)}/dispatches"
    response = API.mutate(access, attempt, "POST", path, body=body)
    return _classify_dispatch(access, call, response, ref)


def _classify_dispatch(access: ConnectionConfig, call: ActionCall, response: Response, ref: str) -> Outcome:
    """Return the outcome of a dispatch. Both an empty 204 and a 200 with the run ID mean success."""
    if not response.ok:
        return outcomes.classify_failure(access, response, f"start {describe_workflow(call)} on {ref}")
    message = f"Triggered {describe_workflow(call)} on {ref}."
    if response.status == 204 and not response.body.strip():
        return outcomes.confirmed(response, message)
    run_id = dig(response.json(), "workflow_run_id")
    if not isinstance(run_id, int):
        return outcomes.unconfirmed(response, "a workflow run ID")
    return outcomes.confirmed(response, message, evidence={"run": run_id}, html_url=dig(response.json(), "html_url"))


def list_dispatched_runs(access: ConnectionConfig, call: ActionCall) -> list[object]:
    """Return the workflow's `workflow_dispatch` runs, newest first. Raises ProviderError."""
    query = {"event": "workflow_dispatch"}
    return list(paginate(access, f"{get_workflow_path(call)}/runs", query, "workflow_runs", "The workflow run list"))


def get_workflow_path(call: ActionCall) -> str:
    """Return the workflow's API path. Raises ProviderError for an invalid file name or ID."""
    return f"/actions/workflows/{quote_path_segment(call.parameters['workflow'], 'a workflow file name or ID', 100)}"


def serialize_inputs(call: ActionCall) -> dict[str, str]:
    """Return the inputs as strings, as GitHub requires."""
    inputs = call.parameters.get("inputs") or {}
    return {str(key): str(value).lower() if isinstance(value, bool) else str(value) for key, value in inputs.items()}


def describe_workflow(call: ActionCall) -> str:
    return f"workflow {call.parameters['workflow']}"


def _require_marker_support(access: ConnectionConfig, call: ActionCall) -> None:
    """Raise AccessDeniedError unless the workflow's `run-name` includes the marker input.

    The marker is a unique ID passed as an input. The portal finds the run that it started by that ID in the run's name.
    """
    path = _get_workflow_file(access, call)
    ref = call.parameters.get("ref") or refs.get_production_branch(access)
    body = get_json(access, f"/contents/{quote(path)}", {"ref": ref}, f"File {path} on {ref}")
    encoded_source = refs.require_text(body, "content", expected="a file")
    try:
        run_name = parse_run_name(base64.b64decode(encoded_source).decode("utf-8-sig", "replace"))
    except binascii.Error:
        raise ProviderError(f"GitHub returned invalid content for {path}.") from None
    except YAMLError:
        raise AccessDeniedError(f"Workflow {path} on {ref} is not valid YAML. Correct the file.") from None
    marker_input = _get_marker_input(call)
    if not uses_input(run_name, marker_input):
        raise AccessDeniedError(
            f"Cannot track runs of workflow {path} on {ref} because its run-name does not include the "
            f"“{marker_input}” input. Add the input and “run-name: … ${{{{ inputs.{marker_input} }}}}”, or "
            "use “dispatch_unmarked”."
        )


def _get_workflow_file(access: ConnectionConfig, call: ActionCall) -> str:
    """Return the repository path of the workflow file."""
    name_or_id = quote_path_segment(call.parameters["workflow"], "a workflow file name or ID", max_length=100)
    if not name_or_id.isdigit():
        return f".github/workflows/{name_or_id}"
    body = get_json(access, get_workflow_path(call), subject=f"Workflow {name_or_id}")
    path_with_ref = refs.require_text(body, "path", expected="a workflow")
    path, _, _ = path_with_ref.partition("@")  # drop a suffix such as "@main"
    return path


def _find_run_by_marker(access: ConnectionConfig, call: ActionCall, marker: str) -> object:
    for run in list_dispatched_runs(access, call):
        if marker in str(dig(run, "display_title")) or marker in str(dig(run, "name")):
            return run
    return None


def _get_marker_input(call: ActionCall) -> str:
    return str(call.parameters.get("marker_input") or MARKER_INPUT)


DISPATCH_HANDLER = ActionHandler(_observe_run, _dispatch_with_marker, verify_workflow_run)
