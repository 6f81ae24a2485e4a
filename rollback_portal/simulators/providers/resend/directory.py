"""Domain and webhook routes, which require a full-access key."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import api_error, get_team_slug
from .sending import format_timestamp

ROUTES = Routes()
DNS_RECORDS = [
    {
        "record": "SPF",
        "name": "send",
        "type": "TXT",
        "ttl": "Auto",
        "status": "verified",
        "value": "v=spf1 include:amazonses.com ~all",
    }
]


@ROUTES.add("GET", "/domains")
def list_domains(world: World, request: Request) -> Response:
    return json_response(
        200, {"object": "list", "has_more": False, "data": [_serialize_domain(world, get_team_slug(world, request))]}
    )


@ROUTES.add("GET", "/domains/{key}")
def get_domain(world: World, request: Request, key: str) -> Response:
    """Return a sending domain with its DNS records."""
    domain = _serialize_domain(world, get_team_slug(world, request))
    if domain["id"] != key:
        raise api_error(404, "not_found", "Domain not found")
    return json_response(200, {"object": "domain", **domain, "records": DNS_RECORDS})


@ROUTES.add("POST", "/webhooks")
def create_webhook(world: World, request: Request) -> Response:
    """Accept a webhook registration and return a signing secret."""
    fields = request.json_object()
    if not str(fields.get("endpoint", "")).startswith("http") or not fields.get("events"):
        raise api_error(422, "missing_required_field", "Missing `endpoint` or `events` field.")
    request.record_effect("webhook", endpoint=fields["endpoint"])
    body = {"object": "webhook", "id": "4dd369bc-aa82-4ff3-97de-514ae3000ee0"}
    return json_response(201, {**body, "signing_secret": "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"})


def _serialize_domain(world: World, slug: str) -> dict[str, object]:
    domain = world.state("resend")["domains"][slug]
    return {
        "id": domain["id"],
        "name": domain["name"],
        "status": world.settings("resend")["domain_status"],
        "created_at": format_timestamp(domain["at"]),
        "region": "eu-west-1",
        "capabilities": {"sending": "enabled", "receiving": "disabled"},
    }
