"""Check a stream by fetching its playlists as a viewer would. No segment is fetched, so no view is counted."""

from __future__ import annotations

from apps.providers.adapters.mux.client import (
    PLAYLIST_SIGNATURE,
    STREAM_API,
    fetch_from_stream,
    get_data,
    get_manifest_path,
    quote_path_segment,
    resolve_playlist_url,
)
from apps.providers.adapters.mux.playback_token import create_playback_token
from rollback_portal.sdk.contract import CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

REASONS_BY_STATUS = {
    400: "the playback id is malformed",
    403: "a token is missing, has expired or is for something else, or a playback restriction keeps us out",
    404: "there is no such playback id; is it an asset's id?",
}
Readings = list[tuple[str, str]]


def check_playback(access: ConnectionConfig, playback_id: str, signed: bool) -> CheckResult:
    """Check that the stream is playable. Raises ProviderError if the response is inconclusive."""
    query = {"token": create_playback_token(access, playback_id)} if signed else None
    response = fetch_from_stream(access, get_manifest_path(playback_id), query)
    if response.status == 412:
        return _explain_not_playable(access, playback_id)
    if response.status == 429 or 300 <= response.status < 400:
        raise STREAM_API.build_read_error(access, response, "Mux's stream")
    if not response.ok:
        reason = REASONS_BY_STATUS.get(response.status, "the video cannot be delivered just now")
        return _build_failure(f"Mux's stream answers {response.status}: {reason}.")
    if not response.body.startswith(PLAYLIST_SIGNATURE):
        return _build_failure(f"Mux's stream answers {response.status}, but not with a playlist.")
    readings: Readings = [("done", f"The manifest came in {response.seconds * 1000:.0f} ms.")]
    if (failure := _check_first_playlist(access, response, readings)) is not None:
        return failure
    message = "The stream can be watched."
    return CheckResult(True, message, (*readings, ("done", message)))


def _check_first_playlist(access: ConnectionConfig, manifest: Response, readings: Readings) -> CheckResult | None:
    """Fetch the manifest's first playlist. Return a failed result, or append to `readings` and return None."""
    lines = [line.strip() for line in manifest.body.decode("utf-8", "replace").splitlines()]
    playlist_uri = next((line for line in lines if line and not line.startswith("#")), "")
    if not playlist_uri:
        return _build_failure("Mux's manifest names no playlist, so there is nothing to watch.")
    location = resolve_playlist_url(access, playlist_uri)
    if location is None:
        readings.append(("unknown", "The manifest's playlist lies elsewhere and was not asked for."))
        return None
    response = fetch_from_stream(access, location[1], base_url=location[0])
    if not response.ok or not response.body.startswith(PLAYLIST_SIGNATURE):
        return _build_failure(f"The manifest came, but its first playlist does not: it answers {response.status}.")
    readings.append(("done", f"The first playlist came in {response.seconds * 1000:.0f} ms."))
    return None


def _explain_not_playable(access: ConnectionConfig, playback_id: str) -> CheckResult:
    """Classify a 412: an idle live stream is inconclusive, whereas an asset that is not ready is a failure."""
    try:
        _, playback = get_data(
            access, f"/playback-ids/{quote_path_segment(playback_id, 'a Mux playback id', 128)}", "The playback id"
        )
    except ProviderError as error:
        return _build_failure(f"Mux's stream answers 412: it exists, but cannot be played. {error}")
    object_type, object_id = dig(playback, "object", "type"), sanitise_text(dig(playback, "object", "id"))
    if object_type == "live_stream":
        message = (
            f"The live stream {object_id} is idle just now, which tells nothing about playback. Ask for a recording."
        )
        return CheckResult(None, message, (("unknown", message),))
    return _build_failure(f"Mux's stream answers 412: the asset {object_id} is not ready to be played.")


def _build_failure(message: str) -> CheckResult:
    return CheckResult(False, message, (("failed", message),))
