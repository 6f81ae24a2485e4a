"""Helpers shared by `sign_in/test_identity_providers.py` and related tests."""

from __future__ import annotations

import time
from typing import Any

import jwt

from apps.people.sign_in.id_tokens import LOGOUT_EVENT
from tests.oidc.provider import CLIENT_ID, KEY_ID, Provider

PASSKEY, SIGN_OUT = "/profile/passkeys/", "/accounts/single-sign-on/logout/"


def build_logout_token(provider: Provider, **overrides: Any) -> str:
    now = int(time.time())
    id_claims = {
        "iss": provider.issuer,
        "aud": CLIENT_ID,
        "iat": now,
        "exp": now + 120,
        "jti": "one",
        "sub": "sub-rae",
        "events": {LOGOUT_EVENT: {}},
        **overrides,
    }
    return jwt.encode(id_claims, provider.key, "RS256", headers={"kid": KEY_ID})
