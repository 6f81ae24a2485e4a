"""Start and monitor a GitLab pipeline. A variable holding the attempt's marker identifies it on a retry.

GitLab has one pipeline definition per project, so the workflow name is passed in the WORKFLOW variable, which the rules
in .gitlab-ci.yml use to select jobs.

Source: GitLab's OpenAPI document (pipeline, pipelines/{id}/variables).
"""

from __future__ import annotations

from functools import partial
from itertools import islice

from rollback_portal.adapters.gitlab import ci_settings, outcomes, refs
from rollback_portal.adapters.gitlab.client import (
    extract_error_text,
    get_json,
    get_project,
    paginate,
    require_text,
    send_write,
)
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Observation,
    ObservedState,
    Outcome,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.code_hosts import verify_workflow_run

MARKER_VARIABLE, WORKFLOW_VARIABLE = "rollback_portal", "WORKFLOW"
FINISHED_STATUSES = ("success", "failed", "canceled", "skipped")
MAX_PIPELINES_SEARCHED = 20  # latest pipelines started through the API


def check_variables_allowed(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Warn approvers if the token cannot set pipeline variables. Raises ProviderError."""
    blocker = ci_settings.get_variables_blocker(get_project(access))
    return ResolvedParameters(notes=[("warning", blocker)] if blocker else [])


def _observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report the status of the pipeline tagged with the attempt's marker (a unique ID). The goal is success."""
    ref = _get_ref(access, call)
    if attempt is None:  # there is no pipeline to look for yet, so only validate the ref
        refs.get_commit(access, ref)  # raises if the ref does not exist
    pipeline = _find_by_marker(access, call, ref, attempt.marker) if attempt else None
    if pipeline is None:
        return Observation(
            ObservedState.OTHER,
            f"This step has not started the {_describe_pipeline(call)}.",
            identity={"run": "absent"},
        )
    return _build_pipeline_observation(call, pipeline)


def _build_pipeline_observation(call: ActionCall, pipeline: object) -> Observation:
    """Report a pipeline as DESIRED if it succeeded, and as OTHER if it failed or is still running.

    `identity` is compared between observations to detect changes; `readings` holds details for display.
    """
    status = require_text(pipeline, "status", expected="a pipeline")
    url = str(dig(pipeline, "web_url") or "")
    readings = {"page": url, "run": dig(pipeline, "id"), "commit": dig(pipeline, "sha")}
    if status not in FINISHED_STATUSES:
        manual_note = " It is waiting for a manual job to be started in GitLab." if status == "manual" else ""
        summary = f"The {_describe_pipeline(call)} has not finished ({status.replace('_', ' ')}).{manual_note}"
        return Observation(
            ObservedState.OTHER, summary, identity={"run": "started"}, readings=readings, in_progress=True
        )
    state = ObservedState.DESIRED if status == "success" else ObservedState.OTHER
    return Observation(
        state,
        f"The {_describe_pipeline(call)} finished: {status}.",
        identity={"run": status},
        readings={**readings, "conclusion": status},
    )


def _apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Start a pipeline. Its variables are the workflow name, the inputs, and a unique marker to find it by later."""
    ref = read_prerequisite(partial(_get_ref, access, call))
    user_inputs = call.parameters.get("inputs") or {}
    inputs = {WORKFLOW_VARIABLE: call.parameters["workflow"], **user_inputs}
    variables = [{"key": str(name), "value": _format_variable(value)} for name, value in inputs.items()]
    variables.append({"key": _get_marker_variable(call), "value": attempt.marker})
    response = send_write(access, attempt, "POST", "/pipeline", {"ref": ref, "variables": variables})
    return _classify_start(access, call, response, ref)


def _classify_start(access: ConnectionConfig, call: ActionCall, response: Response, ref: str) -> Outcome:
    error_text = extract_error_text(access, response) if response.status in (400, 403) else ""
    if "variables" in error_text.lower():  # the project restricts who may set them
        message = f"The token's user is not allowed to set pipeline variables: “{error_text}”. Nothing was changed."
        return rejected_outcome(
            f"{message} Lower the minimum role for pipeline variables in Settings → CI/CD → Variables.",
            response=response,
            error_text=error_text,
            category=ErrorCategory.PERMISSION,
        )
    if not response.ok:
        return outcomes.build_failure(access, response, f"start the {_describe_pipeline(call)} on {ref}")
    pipeline_id = dig(response.json(), "id")
    if not isinstance(pipeline_id, int):
        return outcomes.build_unconfirmed(response, "a pipeline")
    message = f"Started the {_describe_pipeline(call)} on {ref}."
    return outcomes.build_success(response, message, evidence={"run": pipeline_id}, url=dig(response.json(), "web_url"))


def _find_by_marker(access: ConnectionConfig, call: ActionCall, ref: str, marker: str) -> object:
    """Return the pipeline whose marker variable equals `marker`, or None."""
    query = {"source": "api", "ref": ref, "order_by": "id", "sort": "desc"}
    pipelines = paginate(access, "/pipelines", query, "The pipeline list")
    marker_variable = _get_marker_variable(call)
    for pipeline in islice(pipelines, MAX_PIPELINES_SEARCHED):
        path = f"/pipelines/{int(dig(pipeline, 'id'))}"
        variables = get_json(access, f"{path}/variables", subject="The pipeline variables")
        if any(dig(variable, "key") == marker_variable and dig(variable, "value") == marker for variable in variables):
            return get_json(access, path, subject="The pipeline")
    return None


def _get_ref(access: ConnectionConfig, call: ActionCall) -> str:
    return str(call.parameters.get("ref") or refs.get_production_branch(access))


def _get_marker_variable(call: ActionCall) -> str:
    return str(call.parameters.get("marker_input") or MARKER_VARIABLE)


def _describe_pipeline(call: ActionCall) -> str:
    return f"pipeline for {call.parameters['workflow']}"


def _format_variable(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


DISPATCH_HANDLER = ActionHandler(_observe, _apply, verify_workflow_run)
