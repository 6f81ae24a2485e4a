"""Simulated Mux endpoints for assets and playback IDs. Assets of other environments return 404."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_numbered_page

from .access import build_api_error, require_environment

ROUTES = Routes()
DURATION_SECONDS = 61.25


@ROUTES.add("GET", "/video/v1/assets")
def list_assets(world: World, request: Request) -> Response:
    """List a page of assets, latest first. `next_cursor` is the next page number."""
    environment = require_environment(world, request)
    assets = sorted(environment["assets"].values(), key=lambda asset: asset["at"], reverse=True)
    limit = request.int_query_param("limit", 25)
    number = request.int_query_param("cursor", request.int_query_param("page", 1))
    page = get_numbered_page(assets, number, limit)
    next_cursor = str(number + 1) if page.has_next else None
    data = [serialize_asset(world, asset) for asset in page.items]
    return json_response(200, {"data": data, "next_cursor": next_cursor})


@ROUTES.add("GET", "/video/v1/assets/{key}")
def get_asset(world: World, request: Request, key: str) -> Response:
    return json_response(200, {"data": serialize_asset(world, _require_asset(world, request, key))})


@ROUTES.add("GET", "/video/v1/assets/{key}/playback-ids/{playback_id}")
def get_playback_id(world: World, request: Request, key: str, playback_id: str) -> Response:
    matches = [
        playback for playback in _require_asset(world, request, key)["playback_ids"] if playback["id"] == playback_id
    ]
    if not matches:
        raise build_api_error(404, "The requested playback id either doesn't exist or you don't have access to it.")
    return json_response(200, {"data": matches[0]})


@ROUTES.add("GET", "/video/v1/playback-ids/{playback_id}")
def get_playback_owner(world: World, request: Request, playback_id: str) -> Response:
    """Return the asset or live stream that a playback ID belongs to."""
    environment = require_environment(world, request)
    if environment["live"]["playback_id"] == playback_id:
        live_stream = {"type": "live_stream", "id": environment["live"]["id"]}
        return json_response(200, {"data": {"id": playback_id, "policy": "public", "object": live_stream}})
    for asset in environment["assets"].values():
        for playback in asset["playback_ids"]:
            if playback["id"] == playback_id:
                return json_response(200, {"data": {**playback, "object": {"type": "asset", "id": asset["id"]}}})
    raise build_api_error(404, "The requested playback id either doesn't exist or you don't have access to it.")


def get_asset_status(world: World, asset: dict[str, Any]) -> str:
    """Return the asset's current status. A preparing asset becomes ready after `ready_after` seconds."""
    if asset["status"] == "preparing" and world.now() - asset["at"] >= world.settings("mux")["ready_after"]:
        return "ready"
    return str(asset["status"])


def serialize_asset(world: World, asset: dict[str, Any]) -> dict[str, object]:
    """Serialize an asset. Tracks and duration are included once it is ready."""
    status = get_asset_status(world, asset)
    body = {**asset, "status": status}
    created_at = body.pop("at")  # internal to the simulator
    if status == "preparing":
        preparation_seconds = max(world.settings("mux")["ready_after"], 1)
        percent_done = (world.now() - created_at) / preparation_seconds * 100
        body["progress"] = {"state": "transcoding", "progress": round(percent_done, 1)}
    elif status == "ready":
        body["progress"] = {"state": "completed", "progress": 100}
        tracks = [{"id": f"{asset['id']}Video", "type": "video", "max_width": 1920, "max_height": 1080}]
        body |= {"duration": DURATION_SECONDS, "aspect_ratio": "16:9", "resolution_tier": "1080p", "tracks": tracks}
    else:
        body["progress"] = {"state": "errored", "progress": -1}
    return body


def _require_asset(world: World, request: Request, asset_id: str) -> dict[str, Any]:
    asset: dict[str, Any] | None = require_environment(world, request)["assets"].get(asset_id)
    if asset is None:
        raise build_api_error(404, "The requested asset either doesn't exist or you don't have access to it.")
    return asset
