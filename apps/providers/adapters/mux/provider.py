"""Mux provider: checks that a video is playable and that an asset is ready."""

from __future__ import annotations

from apps.providers.adapters.mux import playback, preflight
from apps.providers.adapters.mux.client import API, get_data
from rollback_portal.sdk.api_client import quote_path_segment, require_credential
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result, unknown_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, InlineTimestampScheme

PLAYBACK_CHECK = Check(
    "playback",
    "A video can be watched",
    parameters=(
        Parameter("playback_id", "Playback id", help="Of a recording; an idle live stream tells nothing."),
        Parameter("signed", "Signed", kind="yes_no", required=False, help="Yes where its policy is “signed”."),
    ),
)
ASSET_CHECK = Check("asset", "An asset is ready", parameters=(Parameter("asset_id", "Asset id"),))


class Mux(ReadOnlyProvider):
    """One Mux environment, read only."""

    slug = "mux"
    name = "Mux"
    default_base_url = API.default_base_url
    credentials = (
        Field("token_id", "Token id", help="An access token with “Mux Video: Read” of the right environment."),
        Field("token_secret", "Token secret"),
        Field("signing_key_id", "Signing key id", required=False, help="For streams that are not public."),
        Field("signing_key", "Signing key", required=False, help="The private key as Mux gave it, in base64 or PEM."),
        WEBHOOK_SECRET,
    )
    hook = InlineTimestampScheme("Mux-Signature")
    checks = (PLAYBACK_CHECK, ASSET_CHECK)
    roles = ("media",)
    support = "https://www.mux.com/support"

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, asset access and the signing key. Read-only."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def examine(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check a stream's playlists or an asset's status."""
        require_credential(access, "token_id", "Mux")
        if call.action == "asset":
            return _check_asset(access, call.parameters["asset_id"])
        return playback.check_playback(access, call.parameters["playback_id"], call.parameters.get("signed") is True)


def _check_asset(access: ConnectionConfig, asset_id: str) -> CheckResult:
    _, asset = get_data(
        access, f"/assets/{quote_path_segment(asset_id, 'a Mux asset id', 128)}", f"The asset {sanitise_text(asset_id)}"
    )
    status = dig(asset, "status")
    if status == "ready":
        message = "The asset is ready."
        return CheckResult(True, message, (("done", message),))
    if status == "errored":
        reason = (
            "; ".join(sanitise_text(error_message) for error_message in dig(asset, "errors", "messages") or [])
            or "Mux does not say why"
        )
        message = f"The asset could not be made: {reason.rstrip('.')}."
    elif status == "preparing":
        percent_done = dig(asset, "progress", "progress")
        progress_text = (
            f", {percent_done:g} % done" if isinstance(percent_done, int | float) and percent_done >= 0 else ""
        )
        message = f"The asset is still being made{progress_text}."
    else:
        return unknown_result(f"Mux tells a status of the asset that is not known: “{sanitise_text(status)}”.")
    return CheckResult(False, message, (("failed", message),))
