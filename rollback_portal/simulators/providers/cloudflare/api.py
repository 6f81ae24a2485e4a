"""What the Workers and Pages routes share: the response envelope, IDs and look-ups."""

from __future__ import annotations

from uuid import UUID

from rollback_portal.simulators.server.messages import HttpError, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record

SLUG = "cloudflare"
ACCOUNT_ID = "023e105f4ecef8ad9ca31a8372d0c353"
ACCOUNT_PATH = f"/client/v4/accounts/{ACCOUNT_ID}"
ERROR_CODES = {401: 10000, 403: 10000, 404: 7003, 429: 971}


def result_response(result: object, **headers: str) -> Response:
    """Build a successful response."""
    return json_response(200, {"success": True, "errors": [], "messages": [], "result": result}, **headers)


def error_response(error: ErrorDetails, code: int = 0) -> Response:
    """Build an error response in Cloudflare's format."""
    errors = [{"code": code or ERROR_CODES.get(error.status, 10013), "message": error.message}]
    return error.to_response({"success": False, "errors": errors, "messages": [], "result": None})


def get_reference(app: HostedApp, release: Record) -> str:
    """Return the ID of a version or a Pages deployment."""
    return str(UUID(release["digest"][-32:], version=4))


def get_app(world: World, product: str, name: str = APP_NAME) -> HostedApp:
    """Return the app. Responds with 403 if the token lacks `product` ("pages" or "workers"), or 404 if unknown."""
    app = HostedApp(world, SLUG)
    if product not in app.settings["products"]:
        raise HttpError(error_response(ErrorDetails(403, "Authentication error")))
    if name != APP_NAME:
        raise HttpError(error_response(ErrorDetails(404, "This application does not exist on your account.")))
    return app


def get_release(app: HostedApp, reference: str) -> Record:
    """Return the release with this ID, unless it was deleted."""
    for release in app.releases:
        exists = release["available"] or release["number"] in app.serving  # a release with traffic is never gone
        if exists and get_reference(app, release) == reference:
            return release
    raise HttpError(error_response(ErrorDetails(404, "The release does not exist.")))
