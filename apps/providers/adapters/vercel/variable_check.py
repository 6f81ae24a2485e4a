"""Check that the environment variables match a deployment's, and list changes by name and time."""

from __future__ import annotations

from apps.providers.adapters.vercel import production_state, variables
from rollback_portal.sdk.api_client import require_credential
from rollback_portal.sdk.capabilities.variables import ADDED, REMOVED, VariableChange, diff_variables
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Parameter, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

VARIABLES_UNCHANGED = Check(
    name="variables_unchanged",
    title="Environment variables are those of a deployment",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            required=False,
            help="The id of the deployment whose variables are wanted. Left empty, it is the live one: nothing was "
            "changed since it was built.",
        ),
        Parameter(
            "compared_with",
            "Compared with",
            kind="choice",
            required=False,
            choices=("project", "live"),
            help="project (as it would be built now, the default) or live (as the live deployment was built).",
        ),
    ),
)
MAX_LISTED_CHANGES = 20


def examine(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Compare by fingerprint where values are readable, otherwise by timestamp. Raises ProviderError."""
    fingerprint_key = require_credential(access, "token", "Vercel").encode()
    source_id = call.parameters.get("deployment") or production_state.fetch_production(access).live.reference
    if not source_id:
        raise ProviderError("Vercel does not say which single deployment is live.")
    compared_id, compared_label = "", "the project"
    if call.parameters.get("compared_with") == "live":
        compared_id = production_state.fetch_production(access).live.reference
        if not compared_id:
            raise ProviderError("Vercel does not say which single deployment is live.")
        compared_label = f"the live deployment {compared_id}"
    differences = diff_variables(
        variables.fetch_snapshot(access, fingerprint_key, source_id),
        variables.fetch_snapshot(access, fingerprint_key, compared_id),
    )
    if not differences:
        text = f"The environment variables of {compared_label} are those of {source_id}."
        return CheckResult(True, text, (("done", text),))
    lines = tuple(("failed", _format_change(change)) for change in differences[:MAX_LISTED_CHANGES])
    names = ", ".join(sanitise_text(change.name) for change in differences[:MAX_LISTED_CHANGES])
    return CheckResult(
        False, f"{len(differences)} variables of {compared_label} differ from {source_id}: {names}.", lines
    )


def _format_change(change: VariableChange) -> str:
    time_note = f" on {change.changed_at:%Y-%m-%d %H:%M} UTC" if change.changed_at else ""
    is_certain = change.kind in (ADDED, REMOVED) or (change.before and change.after)
    inference_note = "" if is_certain else " (told by its time: the value cannot be read)"
    return f"{sanitise_text(change.name)}: {change.kind}{time_note}{inference_note}"
