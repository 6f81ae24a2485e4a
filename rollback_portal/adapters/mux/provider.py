"""Mux provider: checks that a video is playable and that an asset is ready."""

from __future__ import annotations

from rollback_portal.adapters.mux import playback, preflight
from rollback_portal.adapters.mux.client import API, get_data
from rollback_portal.sdk.api_client import quote_path_segment, require_credential
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result, unknown_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, InlineTimestampScheme

PLAYBACK_CHECK = Check(
    "playback",
    "Video is playable",
    parameters=(
        Parameter("playback_id", "Playback ID", help="Use a recording. An idle live stream cannot be checked."),
        Parameter(
            "signed", "Signed", kind="yes_no", required=False, help="Select yes if the playback policy is “signed”."
        ),
    ),
)
ASSET_CHECK = Check("asset", "Asset is ready", parameters=(Parameter("asset_id", "Asset ID"),))


class Mux(ReadOnlyProvider):
    """One Mux environment, read only."""

    slug = "mux"
    name = "Mux"
    default_base_url = API.default_base_url
    credentials = (
        Field(
            "token_id",
            "Token ID",
            source="Mux → Settings → Access tokens, in the target environment.",
            scope="“Mux Video: Read”.",
        ),
        Field(
            "token_secret",
            "Token secret",
            source="Mux shows it with the token ID when you create the token.",
            scope="“Mux Video: Read”.",
        ),
        Field(
            "signing_key_id",
            "Signing key ID",
            required=False,
            help="Only needed for signed playback.",
            source="Mux → Settings → Signing keys.",
        ),
        Field(
            "signing_key",
            "Signing key",
            required=False,
            help="The private key from Mux, in base64 or PEM format.",
            source="Mux shows it with the key ID when you create the signing key.",
        ),
        WEBHOOK_SECRET,
    )
    hook = InlineTimestampScheme("Mux-Signature")
    checks = (PLAYBACK_CHECK, ASSET_CHECK)
    roles = ("media",)
    support = "https://www.mux.com/support"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, asset access and the signing key. Read-only."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check a stream's playlists or an asset's status."""
        require_credential(access, "token_id", "Mux")
        if call.action == "asset":
            return _check_asset(access, call.parameters["asset_id"])
        return playback.check_playback(access, call.parameters["playback_id"], call.parameters.get("signed") is True)


def _check_asset(access: ConnectionConfig, asset_id: str) -> CheckResult:
    quoted_id = quote_path_segment(asset_id, "a Mux asset ID", max_length=128)
    asset = get_data(access, f"/assets/{quoted_id}", f"Asset {sanitise_text(asset_id)}").data
    status = dig(asset, "status")
    if status == "ready":
        message = "The asset is ready."
        return CheckResult.from_message(True, message)
    if status == "errored":
        errors = dig(asset, "errors", "messages") or []
        reason = "; ".join(sanitise_text(error) for error in errors) or "no reason given"
        message = f"Asset processing failed: {reason.rstrip('.')}."
    elif status == "preparing":
        percent_done = dig(asset, "progress", "progress")
        has_progress = isinstance(percent_done, int | float) and percent_done >= 0
        progress_text = f", {percent_done:g}% complete" if has_progress else ""
        message = f"The asset is still processing{progress_text}."
    else:
        return unknown_result(f"Mux returned an unrecognised asset status: “{sanitise_text(status)}”.")
    return CheckResult.from_message(False, message)
