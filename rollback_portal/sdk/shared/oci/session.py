"""Sends read requests to one registry, answering its Basic and Bearer challenges.

The registry chooses the URLs of its token service and of redirects, so neither is trusted: both pass the egress policy,
and the password goes only to the registry's own origin or to a token service that was configured with it.
"""

from __future__ import annotations

import base64
import re
from dataclasses import dataclass, field, replace
from urllib.parse import urlencode, urljoin, urlsplit

from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.images import RateLimitedError
from rollback_portal.sdk.contract import ErrorCause, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, Limits, Request, Response, Route
from rollback_portal.sdk.image_names import DOCKER_HUB_API_HOST
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.outcomes import dig, get_retry_delay, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared.oci.challenges import Challenge, parse_challenges

DOCKER_HUB_URL = f"https://{DOCKER_HUB_API_HOST}"
TOKEN_SERVICES_BY_HOST = {DOCKER_HUB_API_HOST: "https://auth.docker.io", "registry.gitlab.com": "https://gitlab.com"}
REQUEST_LIMITS = Limits(total_seconds=8.0, max_bytes=4 * 1024 * 1024, truncate=True)  # the size limit of a manifest
REDIRECT_STATUSES = frozenset({301, 302, 303, 307, 308})
MAX_REDIRECTS = 3
TOKEN_RE = re.compile(r"[!-~]{1,16384}")


@dataclass(frozen=True)
class Origin:
    """The scheme, host and port of a URL."""

    scheme: str
    host: str
    port: int

    @classmethod
    def parse(cls, url: str) -> Origin:
        """Raises InvalidResponseError unless the URL is a plain HTTP or HTTPS URL."""
        try:
            host, port = egress_policy.parse_host_and_port(url)
        except egress_policy.AddressNotAllowedError as error:
            raise InvalidResponseError(f"The registry uses an invalid URL. {error}") from None
        return cls(urlsplit(url).scheme, host, port)


@dataclass(frozen=True)
class RegistryAccess:
    """How to reach a registry. `token_url` is a token service on another origin that may receive the password."""

    url: str
    username: str = ""
    password: str = field(default="", repr=False)
    token_url: str = ""
    route: Route = field(default_factory=Route)


class RegistrySession:
    """Keeps each repository's authorisation, so that further requests need no challenge. Not thread-safe."""

    def __init__(self, access: RegistryAccess) -> None:
        self.access = access
        self.name = urlsplit(access.url).netloc
        self._authorisations: dict[str, str] = {}

    @property
    def has_authenticated(self) -> bool:
        """Whether the session has responded to an authentication challenge."""
        return bool(self._authorisations)

    def read(self, method: str, path: str, *, repository: str = "", accept: str = "application/json") -> Response:
        """Return the response to a request with pull access to `repository`.

        Raises AccessDeniedError for 401 and 403, RateLimitedError for 429, and ProviderError for 5xx or no response.
        """
        url = f"{self.access.url}{path}"
        response = self._send(method, url, self._authorisations.get(repository, ""), accept)
        if response.status == 401:
            self._authorisations[repository] = self._answer_challenge(response, repository)
            response = self._send(method, url, self._authorisations[repository], accept)
        for _ in range(MAX_REDIRECTS):
            if response.status not in REDIRECT_STATUSES:
                break
            url = self._resolve_location(url, response)
            # Credentials go only to the registry's own origin.
            authorisation = self._authorisations.get(repository, "") if self._is_registry(url) else ""
            response = self._send(method, url, authorisation, accept)
        if response.status in (401, 403):
            raise self._build_denial(response)
        return response

    def _answer_challenge(self, response: Response, repository: str) -> str:
        """Return the value of the `Authorization` header that the registry asks for."""
        header = response.headers.get("www-authenticate", "")
        challenges = {challenge.scheme: challenge for challenge in parse_challenges(header)}
        if "bearer" in challenges:
            token = self._fetch_token(challenges["bearer"], repository)
            return f"Bearer {token}"
        if "basic" in challenges and self.access.password:
            return self._build_basic_authorisation()
        raise self._build_denial(response)

    def _fetch_token(self, challenge: Challenge, repository: str) -> str:
        realm = challenge.parameters.get("realm", "")
        self._validate_realm(realm)
        # The challenge's own scope is ignored, so that a token never allows more than pulling.
        scope = f"repository:{repository}:pull" if repository else ""
        parameters = {"service": challenge.parameters.get("service", ""), "scope": scope}
        query = urlencode({name: value for name, value in parameters.items() if value})
        separator = "&" if "?" in realm else "?"
        response = self._send("GET", f"{realm}{separator}{query}", self._build_basic_authorisation())
        if response.status in (401, 403):
            raise self._build_denial(response)
        body = response.json() if response.ok else None
        token = dig(body, "token") or dig(body, "access_token")
        if not isinstance(token, str) or not TOKEN_RE.fullmatch(token):
            raise InvalidResponseError(f"The token service of {self.name} returned {response.status} without a token.")
        return token

    def _validate_realm(self, realm: str) -> None:
        """Raise ProviderError if the token service URL (realm) that the registry named is not safe to contact."""
        self._require_no_downgrade(realm)
        # An untrusted service must get neither the password nor a request from a runner, which can reach private hosts
        # and may add its own token.
        must_be_trusted = bool(self.access.password or self.access.route.runner)
        if not must_be_trusted:
            return
        trusted_urls = (self.access.url, self.access.token_url, TOKEN_SERVICES_BY_HOST.get(self.name))
        trusted_origins = {Origin.parse(url) for url in trusted_urls if url}
        if Origin.parse(realm) not in trusted_origins:
            realm_text = sanitise_text(redact(realm, self._list_secrets()))
            raise AccessDeniedError(
                f"{self.name} uses the token service {realm_text}, which was not contacted. If you trust it, enter it "
                "as the connection's token service URL."
            )

    def _resolve_location(self, url: str, response: Response) -> str:
        try:
            location = urljoin(url, response.headers["location"])
        except KeyError, ValueError:
            raise InvalidResponseError(f"{self.name} returned an invalid redirect.") from None
        self._require_no_downgrade(location)
        return location

    def _require_no_downgrade(self, url: str) -> None:
        if Origin.parse(url).scheme == "http" and Origin.parse(self.access.url).scheme == "https":
            raise InvalidResponseError(f"{self.name} refers to an unencrypted URL, which was not contacted.")

    def _send(self, method: str, url: str, authorisation: str, accept: str = "application/json") -> Response:
        headers = {"Accept": accept}
        if authorisation:
            headers["Authorization"] = authorisation
        route = self._choose_route(url)
        request = Request(self.name, method, url, headers, secrets=self._list_secrets(), route=route, read_only=True)
        # The egress policy is checked only on connecting, so use a new connection for redirects and token services.
        response = http_client.send(request, REQUEST_LIMITS, fresh=not self._is_registry(url))
        if response.status == 429:
            raise RateLimitedError(f"{self.name} is limiting the rate of requests.", get_retry_delay(response))
        if response.status >= 500:
            raise ProviderError(
                f"{self.name} returned {response.status}.", cause=ErrorCause.from_status(response.status)
            )
        return response

    def _choose_route(self, url: str) -> Route:
        """Return the network route for `url`, which may be a redirect or a token service named by the registry.

        A public registry may send the portal only to public hosts, even if the operator allows some private ones.
        """
        route = self.access.route
        is_token_service = self.access.token_url and Origin.parse(url) == Origin.parse(self.access.token_url)
        if route.runner:  # the runner applies its own allowlist
            return route
        if is_token_service or self._is_registry(url):  # configured by the user
            return route

        public_only = egress_policy.EgressPolicy()  # an empty allowlist
        is_public_registry = self._is_allowed_by(public_only)
        return replace(route, policy=public_only) if is_public_registry else route

    def _is_allowed_by(self, policy: egress_policy.EgressPolicy) -> bool:
        """Return whether the policy allows the registry's own URL."""
        try:
            egress_policy.validate_url(self.access.url, policy)
        except egress_policy.AddressNotAllowedError:
            return False
        return True

    def _is_registry(self, url: str) -> bool:
        return Origin.parse(url) == Origin.parse(self.access.url)

    def _build_basic_authorisation(self) -> str:
        if not self.access.password:
            return ""
        credentials = f"{self.access.username}:{self.access.password}"
        return "Basic " + base64.b64encode(credentials.encode()).decode()

    def _list_secrets(self) -> tuple[str, ...]:
        authorisations = [self._build_basic_authorisation(), *self._authorisations.values()]
        secrets = [self.access.password]
        for authorisation in authorisations:
            _scheme, _, token = authorisation.partition(" ")
            secrets.append(token)
        return extract_secrets(secrets)

    def _build_denial(self, response: Response) -> AccessDeniedError:
        if not self.access.password:
            message = f"{self.name} denied anonymous access ({response.status})."
        else:
            message = f"{self.name} denied access ({response.status}). Check the credentials and their permissions."
        return AccessDeniedError(message, cause=ErrorCause.from_status(response.status))
