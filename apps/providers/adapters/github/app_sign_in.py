"""Sign in as a GitHub App: its private key signs a note of some minutes, which GitHub exchanges for a token of an hour.

Source: github/docs “Generating a JSON Web Token for a GitHub App” and “Authenticating as a GitHub App installation”.
The token is for the connection's repository alone. It is kept in this process until shortly before it ends.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from typing import Any

from apps.providers.adapters.github.client import API, moved, repository, text_of, unreadable
from rollback_portal.sdk.api_client import Denied, credential
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.http_client import NotSent
from rollback_portal.sdk.jwt_signing import rsa_key, sign_jwt
from rollback_portal.sdk.outcomes import dig, quoted

BEFORE_SECONDS, AFTER_SECONDS = 60, 540  # a clock may run ahead, and the note may be good for ten minutes
RENEWED_BEFORE_SECONDS = 300
Rights = Mapping[str, str]
# Of which key and repository: the token, the epoch at which it ends, and what it may do, as in {"contents": "write"}.
_kept: dict[str, tuple[str, float, Rights]] = {}


def signed_in(access: Access, *, anew: bool = False) -> Access:
    """Return the access with a token of the app's installation, or as it is where it signs in with a token of its own.

    The token becomes one of the credentials, so it is masked wherever they are. Raises ProviderError.
    """
    if not access.credentials.get("private_key"):
        return access
    name = _name(access)
    kept = _kept.get(name, ("", 0.0, {}))
    if anew or kept[1] - time.time() < RENEWED_BEFORE_SECONDS:
        kept = _kept[name] = _exchanged(access)
    return _with(access, kept[0])


def rights(access: Access) -> Rights:
    """Return what the app's token may do, by GitHub's names; empty without one."""
    return _kept[_name(access)][2] if _name(access) in _kept else {}


def forget(access: Access) -> None:
    """Drop the kept token, because GitHub did not take it: what the app may do can have changed."""
    _kept.pop(_name(access), None)


@contextmanager
def forgotten_when_refused(access: Access) -> Iterator[None]:
    """Drop the kept token where GitHub refuses to be read in the block."""
    try:
        yield
    except Denied:
        forget(access)
        raise


def _exchanged(access: Access) -> tuple[str, float, Rights]:
    """Ask for a token of the installation that can see the repository, and for nothing but that repository."""
    asking = _with(access, _note(access))
    there = repository(access)
    body: dict[str, Any]
    found, body = API.read(asking, f"{there}/installation"), {"repositories": [there.rpartition("/")[2]]}
    if elsewhere := moved(found):
        found, body = (
            API.read(asking, f"/repositories/{elsewhere.number}/installation"),
            {"repository_ids": [int(elsewhere.number)]},
        )
    if found.status == 404:
        app, name = quoted(access.settings.get("app_id")), there.removeprefix("/repos/")
        raise Denied(f"The GitHub App {app} is not installed on {name}, or has another id. Install it there.")
    if not found.ok:
        raise unreadable(asking, found, "The installation of the GitHub App")
    path = f"/app/installations/{dig(found.json(), 'id')}/access_tokens"
    answer = API.read(asking, path, method="POST", body=body)
    if not answer.ok:
        raise unreadable(asking, answer, "A token of the GitHub App's installation")
    made = answer.json()
    ends = text_of(made, "expires_at", what="a token with its end")
    may = dig(made, "permissions")
    try:
        until = datetime.fromisoformat(ends).timestamp()
        return text_of(made, "token", what="a token"), until, may if isinstance(may, dict) else {}
    except ValueError:
        raise ProviderError("GitHub gave a token whose end cannot be read.") from None


def _note(access: Access) -> str:
    app = access.settings.get("app_id", "").strip()
    if not app:
        raise NotSent("A GitHub App signs in with its id and its private key: enter the app id. Nothing was sent.")
    key = rsa_key(credential(access, "private_key", "GitHub"))
    if key is None:
        raise NotSent("The GitHub App's private key cannot be used. Nothing was sent; enter the whole .pem file.")
    now = int(time.time())
    return sign_jwt(key, {"iat": now - BEFORE_SECONDS, "exp": now + AFTER_SECONDS, "iss": app})


def _with(access: Access, token: str) -> Access:
    return replace(access, credentials={**access.credentials, "token": token})


def _name(access: Access) -> str:
    parts = (access.base_url, access.settings.get("app_id"), access.settings.get("repository"))
    return hashlib.sha256(repr((*parts, access.credentials.get("private_key"))).encode()).hexdigest()
