"""The GitHub App that every repository has installed: its key signs a note, which gives a token of one hour."""

import base64
import json
import secrets
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.organisations import ORGANISATIONS
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .access import HOUR, Refused, paged, refuse_with, stamp
from .app_key import key_of
from .seed import APP_ID, full_name
from .serializers import repository_whole

ROUTES = Routes()
LONGEST_NOTE_SECONDS = 600


def guard(world: World, request: Request) -> Response | None:
    """Refuses a call of the app itself that no good note signs."""
    note = request.bearer()
    told = _told(note, key_of(world.state("github")))
    if told is None:
        return refuse_with(401, "A JSON web token could not be decoded")
    now = world.now()
    if str(told.get("iss")) != str(APP_ID):
        return refuse_with(404, "Integration not found")
    if told.get("iat", now + 1) > now:
        return refuse_with(401, "'Issued at' claim ('iat') must be an Integer representing a time in the past")
    if not now < told.get("exp", 0) <= now + LONGEST_NOTE_SECONDS:
        return refuse_with(401, "'Expiration time' claim ('exp') is too far in the future")
    return None


def asks_as_app(request: Request) -> bool:
    """Whether a call is made by the app itself and not by one of its installations."""
    return request.path.startswith("/app") or request.path.endswith("/installation")


@ROUTES.add("GET", "/app")
def app(world: World, request: Request) -> Response:
    """The app."""
    return answer(200, {"id": APP_ID, "slug": "rollback-portal", "name": "Rollback Portal", "owner": None})


@ROUTES.add("GET", "/app/installations")
def installations(world: World, request: Request) -> Response:
    """Where it is installed."""
    return answer(200, [_installation(request, number) for number in range(1, len(ORGANISATIONS) + 1)])


@ROUTES.add("GET", "/app/installations/{number}")
def installation(world: World, request: Request, number: str) -> Response:
    """One installation."""
    return answer(200, _installation(request, _known(number)))


@ROUTES.add("GET", "/repos/{owner}/{repo}/installation")
def installation_of(world: World, request: Request, owner: str, repo: str) -> Response:
    """The installation that can see a repository."""
    for number, organisation in enumerate(ORGANISATIONS, 1):
        if full_name(organisation).lower() == f"{owner}/{repo}".lower():
            return answer(200, _installation(request, number))
    raise Refused(404, "Not Found")


@ROUTES.add("GET", "/repositories/{repository}/installation")
def installation_by_number(world: World, request: Request, repository: str) -> Response:
    """The same for a repository that was renamed."""
    for one in world.state("github")["repositories"].values():
        if str(one["id"]) == repository:
            slugs = [organisation.slug for organisation in ORGANISATIONS]
            return answer(200, _installation(request, slugs.index(one["organisation"]) + 1))
    raise Refused(404, "Not Found")


@ROUTES.add("POST", "/app/installations/{number}/access_tokens")
def access_token(world: World, request: Request, number: str) -> Response:
    """A token of an installation, for the repositories that are named or all of them."""
    organisation = ORGANISATIONS[_known(number) - 1]
    own = [one for one in world.state("github")["repositories"].values() if one["organisation"] == organisation.slug]
    names = request.object().get("repositories") or []
    numbers = request.object().get("repository_ids") or []
    if not {*names} <= {one["name"] for one in own} or not {*numbers} <= {one["id"] for one in own}:
        raise Refused(422, "There is at least one repository that does not exist or is not accessible to the parent.")
    ends = world.now() + HOUR
    token = f"ghs_{secrets.token_hex(18)}"
    world.state("github")["tokens"][token] = {"organisation": organisation.slug, "app_id": APP_ID, "ends": ends}
    world.keep("github")
    may = {"admin": "write", "write": "write", "read": "read"}[world.settings("github")["rights"]]
    rights = {"metadata": "read", **dict.fromkeys(("contents", "pull_requests", "actions", "deployments"), may)}
    rights |= {"administration": "write"} if world.settings("github")["rights"] == "admin" else {}
    return answer(
        201, {"token": token, "expires_at": stamp(ends), "permissions": rights, "repository_selection": "selected"}
    )


@ROUTES.add("GET", "/installation/repositories")
def repositories(world: World, request: Request) -> Response:
    """What the installation whose token is sent can see."""
    state = world.state("github")
    holder = state["tokens"][request.headers["authorization"].partition(" ")[2]]["organisation"]
    own = [one for one in state["repositories"].values() if one["organisation"] == holder]
    return paged(request, [repository_whole(one, request.address) for one in own], "repositories")


def _known(number: str) -> int:
    if not number.isdecimal() or not 1 <= int(number) <= len(ORGANISATIONS):
        raise Refused(404, "Not Found")
    return int(number)


def _installation(request: Request, number: int) -> dict[str, Any]:
    address = f"{request.address}/app/installations/{number}"
    account = {"login": ORGANISATIONS[number - 1].slug, "id": 9000 + number, "type": "Organization"}
    return {
        "id": number, "app_id": APP_ID, "app_slug": "rollback-portal", "account": account, "events": [],
        "access_tokens_url": f"{address}/access_tokens", "repository_selection": "selected", "permissions": {},
        "target_type": "Organization", "suspended_at": None,
    }  # fmt: skip


def _told(note: str, pem: str) -> dict[str, Any] | None:
    """What a signed note says; None for one that is not signed by the app's key."""
    head, _, signature = note.rpartition(".")
    key = load_pem_private_key(pem.encode(), None)
    if not isinstance(key, rsa.RSAPrivateKey):
        return None
    try:
        key.public_key().verify(_bytes(signature), head.encode(), padding.PKCS1v15(), SHA256())
        told = json.loads(_bytes(head.partition(".")[2]))
    except (InvalidSignature, ValueError):
        return None
    return told if isinstance(told, dict) else None


def _bytes(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
