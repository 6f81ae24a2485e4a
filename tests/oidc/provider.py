"""A fake OpenID Connect provider: discovery, JWKS, authorization code with PKCE, userinfo, prompt and max_age.

It is conformant by default. For negative tests, `tamper_claims` modifies the ID token before signing and `signer`
replaces the signing. The authorization endpoint responds immediately, as if `person` were signed in.
"""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qs, urlencode, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.support.servers import LocalThreadingHTTPServer, read_body

CLIENT_ID, CLIENT_SECRET = "rollback-portal", "s3cret-of-the-client"
KEY_ID = "key-1"


@cache
def get_default_key() -> rsa.RSAPrivateKey:
    """Return the shared signing key; generating one takes longer than a sign-in."""
    return rsa.generate_private_key(public_exponent=65537, key_size=2048)


@dataclass
class Account:
    """A user of the provider. `authenticated_at` is the Unix time of their last password entry."""

    sub: str
    email: str
    email_verified: Any = True
    groups: list[str] = field(default_factory=list)
    name: str = "Test User"
    authenticated_at: float = field(default_factory=time.time)


@dataclass
class Provider:
    """The provider's state; `issuer` is its base URL."""

    issuer: str = ""
    person: Account = field(default_factory=lambda: Account("sub-1", "nobody@elsewhere.example"))
    redirect_uris: set[str] = field(default_factory=set)
    key: Any = field(default_factory=get_default_key)
    codes: dict[str, dict[str, Any]] = field(default_factory=dict)
    access_tokens: dict[str, Account] = field(default_factory=dict)
    request_log: list[tuple[str, dict[str, str]]] = field(default_factory=list)
    tamper_claims: Callable[[dict[str, Any]], None] = lambda claims: None
    signer: Callable[[Provider, dict[str, Any]], str] | None = None
    userinfo: Callable[[dict[str, Any]], None] = lambda claims: None
    discovery: dict[str, Any] = field(default_factory=dict)
    obeys_prompt: bool = True
    forced_error: str = ""

    def configuration(self) -> dict[str, Any]:
        """Return the discovery document."""
        return {
            "issuer": self.issuer,
            "authorization_endpoint": f"{self.issuer}/authorize",
            "token_endpoint": f"{self.issuer}/token",
            "userinfo_endpoint": f"{self.issuer}/userinfo",
            "jwks_uri": f"{self.issuer}/keys",
            "response_types_supported": ["code"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["RS256"],
            "scopes_supported": ["openid", "email", "profile"],
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
            "code_challenge_methods_supported": ["S256"],
            **self.discovery,
        }

    def public_keys(self) -> dict[str, Any]:
        """Return the JSON Web Key Set."""
        key = json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(self.key.public_key()))
        return {"keys": [{**key, "kid": KEY_ID, "use": "sig", "alg": "RS256"}]}

    def authorize(self, params: dict[str, str]) -> str:
        """Return the redirect URL, with either a code or an error."""
        redirect_uri = params.get("redirect_uri", "")
        if params.get("client_id") != CLIENT_ID or (self.redirect_uris and redirect_uri not in self.redirect_uris):
            raise ValueError("unknown client or redirect_uri")
        state = {"state": params["state"]} if "state" in params else {}
        if self.forced_error or params.get("response_type") != "code" or params.get("code_challenge_method") != "S256":
            return f"{redirect_uri}?{urlencode({'error': self.forced_error or 'invalid_request', **state})}"
        too_old = "max_age" in params and time.time() - self.person.authenticated_at >= float(params["max_age"])
        if self.obeys_prompt and (params.get("prompt") == "login" or too_old):
            self.person.authenticated_at = time.time()
        code = secrets.token_urlsafe(16)
        self.codes[code] = {**params, "person": self.person, "auth_time": self.person.authenticated_at}
        return f"{redirect_uri}?{urlencode({'code': code, **state})}"

    def exchange(self, form: dict[str, str]) -> dict[str, Any] | None:
        """Exchange a single-use code for tokens; return None if the request is invalid."""
        grant = self.codes.pop(form.get("code", ""), None)
        if grant is None or form.get("redirect_uri") != grant["redirect_uri"]:
            return None
        digest = hashlib.sha256(form.get("code_verifier", "").encode()).digest()
        if base64.urlsafe_b64encode(digest).rstrip(b"=").decode() != grant["code_challenge"]:
            return None
        person, access_token = grant["person"], secrets.token_urlsafe(16)
        self.access_tokens[access_token] = person
        claims = {
            "iss": self.issuer,
            "sub": person.sub,
            "aud": CLIENT_ID,
            "iat": int(time.time()),
            "exp": int(time.time()) + 300,
            "auth_time": int(grant["auth_time"]),
            "nonce": grant.get("nonce", ""),
            "email": person.email,
            "email_verified": person.email_verified,
            "groups": person.groups,
        }
        self.tamper_claims(claims)
        sign = self.signer or (lambda _, payload: jwt.encode(payload, self.key, "RS256", headers={"kid": KEY_ID}))
        return {"access_token": access_token, "token_type": "Bearer", "expires_in": 300, "id_token": sign(self, claims)}

    def get_userinfo(self, access_token: str) -> dict[str, Any] | None:
        """Return the userinfo claims for an access token, or None if it is unknown."""
        person = self.access_tokens.get(access_token)
        if person is None:
            return None
        claims = {"sub": person.sub, "name": person.name, "email": person.email, "groups": person.groups}
        claims["email_verified"] = person.email_verified
        self.userinfo(claims)
        return claims


def parse_client_credentials(header: str, form: dict[str, str]) -> tuple[str, str]:
    """Return the client ID and secret from the Basic header or the form."""
    if header.startswith("Basic "):
        client_id, _, secret = base64.b64decode(header.removeprefix("Basic ")).decode().partition(":")
        return client_id, secret
    return form.get("client_id", ""), form.get("client_secret", "")


def _parse_query(query: str) -> dict[str, str]:
    """Parse a query string, keeping the first value of each parameter."""
    return {name: values[0] for name, values in parse_qs(query).items()}


def _build_handler(provider: Provider) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        """Return an HTTP handler class that serves this provider's endpoints and logs each request."""

        def do_GET(self) -> None:
            parts = urlsplit(self.path)
            provider.request_log.append((parts.path, _parse_query(parts.query)))
            if parts.path == "/.well-known/openid-configuration":
                self.send_json(200, provider.configuration())
            elif parts.path == "/keys":
                self.send_json(200, provider.public_keys())
            elif parts.path == "/userinfo":
                payload = provider.get_userinfo(self.headers.get("Authorization", "").removeprefix("Bearer "))
                self.send_json(200 if payload else 401, payload or {"error": "invalid_token"})
            elif parts.path == "/authorize":
                self.send_response(302)
                self.send_header("Location", provider.authorize(_parse_query(parts.query)))
                self.end_headers()
            else:
                self.send_json(404, {})

        def do_POST(self) -> None:
            body = read_body(self).decode()
            form = _parse_query(body)
            provider.request_log.append((self.path, form))
            if parse_client_credentials(self.headers.get("Authorization", ""), form) != (CLIENT_ID, CLIENT_SECRET):
                self.send_json(401, {"error": "invalid_client"})
                return
            tokens = provider.exchange(form) if form.get("grant_type") == "authorization_code" else None
            self.send_json(200 if tokens else 400, tokens or {"error": "invalid_grant"})

        def send_json(self, status: int, response_body: dict[str, Any]) -> None:
            body = json.dumps(response_body).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *args: Any) -> None:
            """Suppress request logging."""

    return Handler


@contextmanager
def run_provider() -> Iterator[Provider]:
    """Serve a fresh provider on a free local port."""
    provider = Provider()
    server = LocalThreadingHTTPServer(("127.0.0.1", 0), _build_handler(provider))
    provider.issuer = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    try:
        yield provider
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
