"""Check that the environment variables match a deployment's, and list changes by name and time."""

from __future__ import annotations

from rollback_portal.adapters.vercel import production_state, variables
from rollback_portal.sdk.api_client import require_credential
from rollback_portal.sdk.capabilities.variables import ADDED, REMOVED, VariableChange, diff_variables
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Parameter, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

VARIABLES_UNCHANGED = Check(
    name="variables_unchanged",
    title="Check that environment variables match a deployment",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            required=False,
            help="The ID of the deployment with the expected variables. Defaults to the live deployment, to "
            "detect changes since it was built.",
        ),
        Parameter(
            "compared_with",
            "Compare with",
            kind="choice",
            required=False,
            choices=("project", "live"),
            help="project (default) uses the current project settings. live uses the values that the live "
            "deployment was built with.",
        ),
    ),
)
MAX_LISTED_CHANGES = 20


def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Check that a deployment's environment variables match the project's current ones. Raises ProviderError.

    With `compared_with: live`, they must match the live deployment's instead.
    """
    # Values may be secret, so they are compared by fingerprint: a hash keyed with the API token.
    fingerprint_key = require_credential(access, "token", "Vercel").encode()
    deployment_id = call.parameters.get("deployment") or _fetch_live_id(access)
    compared_id = ""  # an empty ID selects the project's current variables
    compared_label = "the project"
    if call.parameters.get("compared_with") == "live":
        compared_id = _fetch_live_id(access)
        compared_label = f"the live deployment {compared_id}"

    changes = diff_variables(
        variables.fetch_snapshot(access, fingerprint_key, deployment_id),
        variables.fetch_snapshot(access, fingerprint_key, compared_id),
    )
    if not changes:
        text = f"Environment variables in {compared_label} match {deployment_id}."
        return CheckResult(passed=True, message=text, readings=(("done", text),))
    listed_changes = changes[:MAX_LISTED_CHANGES]
    lines = tuple(("failed", _format_change(change)) for change in listed_changes)
    names = ", ".join(sanitise_text(change.name) for change in listed_changes)
    text = f"{len(changes)} variables in {compared_label} differ from {deployment_id}: {names}."
    return CheckResult(passed=False, message=text, readings=lines)


def _fetch_live_id(access: ConnectionConfig) -> str:
    live_id = production_state.fetch_production(access).live.reference
    if not live_id:
        raise ProviderError("Vercel did not report a single live deployment.")
    return live_id


def _format_change(change: VariableChange) -> str:
    """Describe how a variable changed, noting when the change is only inferred from its modification time."""
    time_note = f" on {change.changed_at:%Y-%m-%d %H:%M} UTC" if change.changed_at else ""
    are_both_values_readable = bool(change.before and change.after)
    is_certain = change.kind in (ADDED, REMOVED) or are_both_values_readable
    inference_note = "" if is_certain else " (based on modification time; the value is not readable)"
    return f"{sanitise_text(change.name)}: {change.kind}{time_note}{inference_note}"
