"""The simulated GitHub App, installed on every repository. It exchanges a JWT for a one-hour token."""

import base64
import json
import secrets
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

from .access import (
    HOUR_SECONDS,
    GitHubApiError,
    error_response,
    format_timestamp,
    get_token,
    may_change_workflows,
    paginated_response,
)
from .app_key import get_app_key
from .seed import APP_ID, get_full_name
from .serializers import serialize_repository

ROUTES = Routes()
MAX_JWT_TTL_SECONDS = 600


def authenticate_app(world: World, request: Request) -> Response | None:
    """Reject an app-level request without a valid JWT."""
    app_jwt = request.bearer_token()
    claims = _verify_jwt(app_jwt, get_app_key(world.state("github")))
    if claims is None:
        return error_response(401, "A JSON web token could not be decoded")
    now = world.now()
    if str(claims.get("iss")) != str(APP_ID):
        return error_response(404, "Integration not found")
    if "iat" not in claims or claims["iat"] > now:
        return error_response(401, "'Issued at' claim ('iat') must be an Integer representing a time in the past")
    if not now < claims.get("exp", 0) <= now + MAX_JWT_TTL_SECONDS:
        return error_response(401, "'Expiration time' claim ('exp') is too far in the future")
    return None


def is_app_request(request: Request) -> bool:
    """Return True if the endpoint authenticates as the app rather than as an installation."""
    return request.path.startswith("/app") or request.path.endswith("/installation")


@ROUTES.add("GET", "/app")
def get_app(world: World, request: Request) -> Response:
    return json_response(200, {"id": APP_ID, "slug": "rollback-portal", "name": "Rollback Portal", "owner": None})


@ROUTES.add("GET", "/app/installations")
def list_installations(world: World, request: Request) -> Response:
    return json_response(
        200, [_serialize_installation(request, installation_id) for installation_id in range(1, len(ORGANISATIONS) + 1)]
    )


@ROUTES.add("GET", "/app/installations/{number}")
def get_installation(world: World, request: Request, number: str) -> Response:
    return json_response(200, _serialize_installation(request, _parse_installation_id(number)))


@ROUTES.add("GET", "/repos/{owner}/{repo}/installation")
def get_repository_installation(world: World, request: Request, owner: str, repo: str) -> Response:
    """Return the installation that has access to a repository."""
    for installation_id, organisation in enumerate(ORGANISATIONS, 1):
        if get_full_name(organisation).lower() == f"{owner}/{repo}".lower():
            return json_response(200, _serialize_installation(request, installation_id))
    raise GitHubApiError(404, "Not Found")


@ROUTES.add("GET", "/repositories/{repository}/installation")
def get_installation_by_repository_id(world: World, request: Request, repository: str) -> Response:
    """Return the installation by repository ID, which clients use after a rename."""
    for repo_state in world.state("github")["repositories"].values():
        if str(repo_state["id"]) == repository:
            slugs = [organisation.slug for organisation in ORGANISATIONS]
            installation_id = slugs.index(repo_state["organisation"]) + 1
            return json_response(200, _serialize_installation(request, installation_id))
    raise GitHubApiError(404, "Not Found")


@ROUTES.add("POST", "/app/installations/{number}/access_tokens")
def create_access_token(world: World, request: Request, number: str) -> Response:
    """Issue an installation token for the named repositories, or for all of them."""
    organisation = ORGANISATIONS[_parse_installation_id(number) - 1]  # installation IDs count organisations from 1
    owned_repositories = [
        repo_state
        for repo_state in world.state("github")["repositories"].values()
        if repo_state["organisation"] == organisation.slug
    ]
    names = request.json_object().get("repositories") or []
    repository_ids = request.json_object().get("repository_ids") or []
    unknown_names = set(names) - {repo_state["name"] for repo_state in owned_repositories}
    unknown_ids = set(repository_ids) - {repo_state["id"] for repo_state in owned_repositories}
    if unknown_names or unknown_ids:
        raise GitHubApiError(
            422, "There is at least one repository that does not exist or is not accessible to the parent."
        )

    expires_at = world.now() + HOUR_SECONDS
    token = f"ghs_{secrets.token_hex(18)}"
    world.state("github")["tokens"][token] = {"organisation": organisation.slug, "app_id": APP_ID, "ends": expires_at}
    world.save("github")

    return json_response(
        201,
        {
            "token": token,
            "expires_at": format_timestamp(expires_at),
            "permissions": _build_token_permissions(world),
            "repository_selection": "selected",
        },
    )


def _build_token_permissions(world: World) -> dict[str, str]:
    """Return an installation token's permissions for the access level "read", "write" or "admin"."""
    granted_level = world.settings("github")["rights"]
    permissions = {"metadata": "read"}
    if may_change_workflows(world):
        permissions["workflows"] = "write"
    for scope in ("contents", "pull_requests", "actions", "deployments"):
        permissions[scope] = "read" if granted_level == "read" else "write"
    if granted_level == "admin":
        permissions["administration"] = "write"
    return permissions


@ROUTES.add("GET", "/installation/repositories")
def list_installation_repositories(world: World, request: Request) -> Response:
    """List the repositories that the installation token can access."""
    state = world.state("github")
    organisation_slug = state["tokens"][get_token(request)]["organisation"]
    owned_repositories = [
        repo_state for repo_state in state["repositories"].values() if repo_state["organisation"] == organisation_slug
    ]
    return paginated_response(
        request,
        [serialize_repository(repo_state, request.base_url) for repo_state in owned_repositories],
        "repositories",
    )


def _parse_installation_id(raw_id: str) -> int:
    if not raw_id.isdecimal() or not 1 <= int(raw_id) <= len(ORGANISATIONS):
        raise GitHubApiError(404, "Not Found")
    return int(raw_id)


def _serialize_installation(request: Request, installation_id: int) -> dict[str, object]:
    """Return an app installation. Its ID is the organisation's position in ORGANISATIONS, counted from 1."""
    url = f"{request.base_url}/app/installations/{installation_id}"
    account = {"login": ORGANISATIONS[installation_id - 1].slug, "id": 9000 + installation_id, "type": "Organization"}
    return {
        "id": installation_id,
        "app_id": APP_ID,
        "app_slug": "rollback-portal",
        "account": account,
        "events": [],
        "access_tokens_url": f"{url}/access_tokens",
        "repository_selection": "selected",
        "permissions": {},
        "target_type": "Organization",
        "suspended_at": None,
    }


def _verify_jwt(app_jwt: str, pem: str) -> dict[str, Any] | None:
    """Return the JWT's claims, or None if it is not signed with the app's key."""
    signing_input, _, signature = app_jwt.rpartition(".")
    key = load_pem_private_key(pem.encode(), None, unsafe_skip_rsa_key_validation=True)  # generated by the simulator
    if not isinstance(key, rsa.RSAPrivateKey):
        return None
    try:
        key.public_key().verify(_decode_base64url(signature), signing_input.encode(), padding.PKCS1v15(), SHA256())
        _, _, encoded_claims = signing_input.partition(".")
        claims = json.loads(_decode_base64url(encoded_claims))
    except InvalidSignature, ValueError:
        return None
    return claims if isinstance(claims, dict) else None


def _decode_base64url(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
