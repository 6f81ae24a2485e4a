"""The simulated stream host: serves manifests by playback ID, and requires a token for signed ones."""

import base64
import binascii
import json
import re
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .access import build_api_error
from .assets import get_asset_status

ROUTES = Routes()
M3U8_CONTENT_TYPE = "application/x-mpegURL"
SIGNATURE_RE = re.compile(r"[A-Za-z0-9_-]{86,}")


@ROUTES.add("GET", "/{playback_id}.m3u8")
def get_manifest(world: World, request: Request, playback_id: str) -> Response:
    """Return an asset's manifest, which lists one rendition playlist."""
    asset, policy = _require_playable_asset(world, request, playback_id)
    if policy == "signed":
        _require_valid_token(world, request, playback_id)
    if forced_status := world.settings("mux")["stream_status"]:
        raise build_api_error(forced_status, "Error injected by the simulator control API.")
    lines = [
        "#EXTM3U",
        "#EXT-X-VERSION:5",
        "#EXT-X-INDEPENDENT-SEGMENTS",
        '#EXT-X-STREAM-INF:BANDWIDTH=2516370,RESOLUTION=1920x1080,CODECS="avc1.640028"',
        f"{request.base_url}/{playback_id}/rendition.m3u8?asset={asset['id']}",
    ]
    return Response(200, "\n".join(lines).encode(), {"content-type": M3U8_CONTENT_TYPE})


@ROUTES.add("GET", "/{playback_id}/rendition.m3u8")
def get_rendition(world: World, request: Request, playback_id: str) -> Response:
    """Return a playlist of segments."""
    if forced_status := world.settings("mux")["rendition_status"]:
        raise build_api_error(forced_status, "Error injected by the simulator control API.")
    lines = ["#EXTM3U", "#EXT-X-TARGETDURATION:5", "#EXTINF:5.0,", f"{playback_id}/0.ts", "#EXT-X-ENDLIST"]
    return Response(200, "\n".join(lines).encode(), {"content-type": M3U8_CONTENT_TYPE})


def _require_playable_asset(world: World, request: Request, playback_id: str) -> tuple[dict[str, Any], str]:
    """Return the ready asset with this playback ID and the ID's policy. Aborts with 400, 404 or 412 otherwise."""
    if not re.fullmatch(r"[A-Za-z0-9]+", playback_id):
        raise build_api_error(400, "Invalid Parameters")
    for environment in world.state("mux")["environments"].values():
        if environment["live"]["playback_id"] == playback_id:  # the simulated live stream is always idle
            raise build_api_error(412, "Not Playable")
        for asset in environment["assets"].values():
            policies = {playback["id"]: playback["policy"] for playback in asset["playback_ids"]}
            if playback_id not in policies:
                continue
            if get_asset_status(world, asset) != "ready":
                raise build_api_error(412, "Not Playable")
            return asset, policies[playback_id]
    raise build_api_error(404, "Not Found")


def _require_valid_token(world: World, request: Request, playback_id: str) -> None:
    """Validate the JWT's key ID, subject, audience and expiry. Only the format of the signature is checked."""
    try:
        encoded_header, encoded_claims, signature = request.query_param("token").split(".")
        header = json.loads(_decode_base64url(encoded_header))
        claims = json.loads(_decode_base64url(encoded_claims))
    except ValueError, binascii.Error:
        raise build_api_error(403, "Forbidden") from None

    has_known_key = header.get("alg") == "RS256" and header.get("kid") in world.state("mux")["signing_keys"]
    is_for_this_video = claims.get("sub") == playback_id and claims.get("aud") == "v"  # "v" means video
    has_valid_claims = is_for_this_video and claims.get("exp", 0) > world.now()
    is_valid = has_known_key and has_valid_claims and SIGNATURE_RE.fullmatch(signature)
    if not is_valid:
        raise build_api_error(403, "Forbidden")


def _decode_base64url(text: str) -> bytes:
    padding = "=" * (-len(text) % 4)
    return base64.urlsafe_b64decode(text + padding)
