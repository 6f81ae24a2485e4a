"""Check a stream by fetching its playlists as a viewer would. No segment is fetched, so no view is counted."""

from __future__ import annotations

from rollback_portal.adapters.mux.client import (
    PLAYLIST_SIGNATURE,
    STREAM_API,
    fetch_from_stream,
    get_data,
    get_manifest_path,
    quote_path_segment,
    resolve_playlist_url,
)
from rollback_portal.adapters.mux.playback_token import create_playback_token
from rollback_portal.sdk.contract import CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

REASONS_BY_STATUS = {
    400: "the playback ID is malformed",
    403: "the playback token is missing, expired or invalid, or a playback restriction blocked the request",
    404: "playback ID not found; check that it is not an asset ID",
}


def check_playback(access: ConnectionConfig, playback_id: str, signed: bool) -> CheckResult:
    """Check that the stream is playable. Raises ProviderError if the response is inconclusive."""
    query = {"token": create_playback_token(access, playback_id)} if signed else None
    response = fetch_from_stream(access, get_manifest_path(playback_id), query)
    if response.status == 412:  # the stream exists, but is idle or not ready
        return _explain_not_playable(access, playback_id)
    if response.status == 429 or 300 <= response.status < 400:  # a rate limit or redirect is inconclusive
        raise STREAM_API.build_read_error(access, response, "The Mux stream")
    if not response.ok:
        reason = REASONS_BY_STATUS.get(response.status, "the video is currently unavailable")
        return _build_failure(f"The Mux stream returned {response.status}: {reason}.")
    if not response.body.startswith(PLAYLIST_SIGNATURE):
        return _build_failure(f"The Mux stream returned {response.status}, but the response is not a playlist.")
    return _check_first_playlist(access, response)


def _check_first_playlist(access: ConnectionConfig, manifest: Response) -> CheckResult:
    """Check that the manifest's first playlist loads. One on an external host passes without being fetched."""
    lines = [line.strip() for line in manifest.body.decode("utf-8", "replace").splitlines()]
    playlist_uri = next((line for line in lines if line and not line.startswith("#")), "")
    if not playlist_uri:
        return _build_failure("The Mux manifest has no playlists, so the stream cannot be played.")
    location = resolve_playlist_url(access, playlist_uri)
    if location is None:
        return _build_success(manifest, "unknown", "The playlist is on an external host and was not checked.")
    response = fetch_from_stream(access, location.path, base_url=location.base_url)
    if not response.ok or not response.body.startswith(PLAYLIST_SIGNATURE):
        return _build_failure(f"The manifest loaded, but its first playlist did not (HTTP {response.status}).")
    return _build_success(manifest, "done", f"First playlist loaded in {response.seconds * 1000:.0f} ms.")


def _build_success(manifest: Response, playlist_status: str, playlist_text: str) -> CheckResult:
    """Return a passing result, with a (status, text) line to display for each part of the check."""
    message = "The stream is playable."
    readings = (
        ("done", f"Manifest loaded in {manifest.seconds * 1000:.0f} ms."),
        (playlist_status, playlist_text),
        ("done", message),
    )
    return CheckResult(passed=True, message=message, readings=readings)


def _explain_not_playable(access: ConnectionConfig, playback_id: str) -> CheckResult:
    """Classify a 412: an idle live stream is inconclusive, whereas an asset that is not ready is a failure."""
    try:
        quoted_id = quote_path_segment(playback_id, "a Mux playback ID", max_length=128)
        playback = get_data(access, f"/playback-ids/{quoted_id}", "The playback ID").data
    except ProviderError as error:
        return _build_failure(f"The Mux stream returned 412: the stream exists but is not playable. {error}")
    object_type = dig(playback, "object", "type")
    object_id = sanitise_text(dig(playback, "object", "id"))
    if object_type == "live_stream":
        message = f"Live stream {object_id} is idle, so playback cannot be checked. Use the playback ID of a recording."
        return CheckResult(passed=None, message=message, readings=(("unknown", message),))
    return _build_failure(f"The Mux stream returned 412: asset {object_id} is not ready for playback.")


def _build_failure(message: str) -> CheckResult:
    return CheckResult.from_message(False, message)
