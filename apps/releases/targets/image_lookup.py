"""Looks up images through the connections that cover their registry, and shares the results in `RegistryImage`."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from functools import cache, cached_property
from typing import cast
from uuid import UUID

from django.conf import settings

from apps.core.clock import database_now
from apps.deployments.models import Environment, ImageState, RegistryImage
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.providers.registry import get_provider, list_providers
from apps.providers.runner_environments import get_denial
from apps.releases.tracking.host import get_hosting_connection
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.images import Manifest, RateLimitedError, RegistryClient, SupportsImageChecks
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ProviderError
from rollback_portal.sdk.http_client import AddressBlockedError, NotSentError, ResponseLostError
from rollback_portal.sdk.image_names import ImageReference
from rollback_portal.sdk.shared.oci.client import AnonymousClient, is_loopback_registry

REGISTRY_ROLE = "registry"
ROUTINE_INTERVAL = timedelta(hours=1)
INTERVAL_BY_STATE = {
    ImageState.MISSING: timedelta(minutes=15),  # it may be pushed again
    ImageState.RATE_LIMITED: timedelta(minutes=15),
    ImageState.ERROR: timedelta(minutes=5),
}
OUTAGE_BACKOFF = timedelta(minutes=1)
DEFAULT_RATE_LIMIT_BACKOFF = timedelta(minutes=5)
OUTAGE_CATEGORIES = (ErrorCategory.SERVER_ERROR, ErrorCategory.NO_RESPONSE, ErrorCategory.UNREACHABLE)
# The result to use if several connections cover a registry.
BEST_STATE_FIRST = (
    ImageState.PRESENT, ImageState.INCOMPLETE, ImageState.MISSING, ImageState.RATE_LIMITED, ImageState.ERROR,
    ImageState.NO_ACCESS,
)  # fmt: skip
MAX_FORMER_DIGESTS = 200
MAX_DETAIL_LENGTH = 500
STORED_FIELDS = (
    "state", "detail", "digest", "children", "former_digests", "checked_at", "expires_at", "retry_at",
    "conclusive_state", "conclusive_at",
)  # fmt: skip


@dataclass(frozen=True)
class ClientKey:
    """Identifies a client. `connection_id` is None for anonymous access."""

    connection_id: UUID | None
    registry: str


@cache
def supports_image_checks(provider_class: type) -> bool:
    """Cached, because a protocol check is slow."""
    return issubclass(provider_class, SupportsImageChecks)


class ImageLookup:
    """One environment's lookups in one pass, which reuse access tokens. Use it outside a transaction.

    With `refresh`, only results from this pass are reused, and a registry that was down is tried again.
    """

    def __init__(self, environment: Environment, *, refresh: bool = False) -> None:
        self.environment = environment
        self.refresh = refresh
        self.started_at = database_now()
        self._clients: dict[ClientKey, RegistryClient] = {}

    def look_up(self, image: ImageReference, max_age: timedelta) -> RegistryImage:
        """Return the best result that any connection gives. A stored one is reused up to `max_age`."""
        results = []
        connections = self._list_connections(image.registry) or [None]  # None means anonymous access
        for connection in connections:
            result = self._look_up_through(connection, image, max_age)
            results.append(result)
            if result.state == ImageState.PRESENT:
                break
        return min(results, key=lambda result: BEST_STATE_FIRST.index(ImageState(result.state)))

    @cached_property
    def _connections(self) -> list[Connection]:
        """The hosting connection, then the organisation's registry connections."""
        slugs = [provider.slug for provider in list_providers() if REGISTRY_ROLE in provider.roles]
        registries = Connection.objects.active_in(self.environment.organisation_id).filter(provider__in=slugs)
        hosting = get_hosting_connection(self.environment)
        return [hosting, *registries] if hosting else list(registries)

    def _list_connections(self, registry: str) -> list[Connection | None]:
        """Return the connections that can check images in this registry."""
        matches: list[Connection | None] = []
        for connection in self._connections:
            provider_class = type(get_provider(connection.provider))
            access = ConnectionConfig(connection.base_url, connection.settings, {})  # no credentials are needed here
            if supports_image_checks(provider_class) and _get_capability(connection).covers_registry(access, registry):
                matches.append(connection)
        return matches

    def _look_up_through(
        self, connection: Connection | None, image: ImageReference, max_age: timedelta
    ) -> RegistryImage:
        """Return the result for one connection, or for anonymous access if None. Stored results act as a cache."""
        identity = {
            "organisation_id": self.environment.organisation_id,
            "connection": connection,
            "registry": image.registry,
            "name": image.canonical_name,
        }
        if denial := self._get_denial(connection, image.registry):
            # Not stored, because it may not apply to other environments.
            result = RegistryImage(**identity)
            _set_state(result, ImageState.NO_ACCESS, denial)
            return result

        result = RegistryImage.objects.filter(**identity).first() or RegistryImage(**identity)
        if self._is_reusable(result, max_age):
            return result
        if failure := self._find_recent_failure(result):  # still backing off, so repeat that failure
            _set_state(result, ImageState(failure.state), failure.detail)
            result.retry_at = failure.retry_at
        else:
            self._query_registry(connection, image, result)
        RegistryImage.objects.bulk_create(
            [result],
            update_conflicts=True,
            unique_fields=["organisation", "name", "connection"],
            update_fields=STORED_FIELDS,
        )
        return result

    def _get_denial(self, connection: Connection | None, registry: str) -> str:
        """Return why this environment may not query the registry through the connection, or "" if it may."""
        if connection and connection.runner:
            return get_denial(connection.runner, self.environment.to_ref())
        if connection:
            return ""
        # Without a connection, the registry would be queried anonymously.
        if settings.PUBLIC_REGISTRY_CHECKS or is_loopback_registry(registry):
            return ""
        return "This portal checks only registries that have a connection."

    def _is_reusable(self, result: RegistryImage, max_age: timedelta) -> bool:
        """Return True if a stored result is fresh enough. With `refresh`, it must be no older than this lookup."""
        if not result.state:  # never looked up
            return False
        if self.refresh:
            return result.checked_at >= self.started_at
        age = abs(self.started_at - result.checked_at)  # the result may be dated after this lookup started
        return result.expires_at > self.started_at and age < max_age

    def _find_recent_failure(self, result: RegistryImage) -> RegistryImage | None:
        """Return a failed lookup in the same registry whose backoff has not ended yet, or None."""
        failures = RegistryImage.objects.filter(
            organisation_id=result.organisation_id,
            connection=result.connection_id,
            registry=result.registry,
            retry_at__gt=self.started_at,
        )
        if self.refresh:  # a forced refresh ignores errors from before it started, but still honours rate limits
            failures = failures.exclude(state=ImageState.ERROR, checked_at__lt=self.started_at)
        return failures.first()

    def _query_registry(self, connection: Connection | None, image: ImageReference, result: RegistryImage) -> None:
        """Query the registry and set the outcome, including any error, on `result`. Does not save."""
        known_manifest = Manifest(result.digest, tuple(result.children)) if result.digest else None
        try:
            client = self._get_client(connection, image.registry)
            release_connection()  # do not hold a database connection during the request
            check = client.check_image(image, known_manifest)
        except (AccessDeniedError, AddressBlockedError, DecryptionError) as error:
            _set_state(result, ImageState.NO_ACCESS, str(error))
        except EncryptionKeysError as error:
            _set_state(result, ImageState.ERROR, str(error))
        except ProviderError as error:
            _set_failure(result, error)
        else:
            _set_state(result, ImageState(check.presence.value))
            if check.manifest and check.manifest != known_manifest:
                _set_manifest(result, check.manifest)

    def _get_client(self, connection: Connection | None, registry: str) -> RegistryClient:
        key = ClientKey(connection.pk if connection else None, registry)
        if key not in self._clients:
            if connection is None:
                self._clients[key] = AnonymousClient(registry)
            else:
                self._clients[key] = _get_capability(connection).open_registry(load_config(connection))
        return self._clients[key]


def _get_capability(connection: Connection) -> SupportsImageChecks:
    return cast(SupportsImageChecks, get_provider(connection.provider))


def _set_state(result: RegistryImage, state: ImageState, detail: str = "") -> None:
    """Set the result of the latest lookup, and keep the last conclusive one before it."""
    if finding := result.finding:
        result.conclusive_state = finding.state
        result.conclusive_at = finding.checked_at
    result.state = state
    result.detail = detail[:MAX_DETAIL_LENGTH]
    result.checked_at = database_now()
    result.expires_at = result.checked_at + INTERVAL_BY_STATE.get(state, ROUTINE_INTERVAL)
    result.retry_at = None


def _set_failure(result: RegistryImage, error: ProviderError) -> None:
    """Record the error, and back off if it concerns the whole registry."""
    category = error.cause.category if error.cause else None
    if category is ErrorCategory.RATE_LIMIT:
        _set_state(result, ImageState.RATE_LIMITED, str(error))
        retry_seconds = error.retry_seconds if isinstance(error, RateLimitedError) else None
        backoff = timedelta(seconds=retry_seconds) if retry_seconds else DEFAULT_RATE_LIMIT_BACKOFF
        result.retry_at = result.checked_at + backoff
        return
    _set_state(result, ImageState.ERROR, str(error))
    if category in OUTAGE_CATEGORIES or isinstance(error, NotSentError | ResponseLostError):
        result.retry_at = result.checked_at + OUTAGE_BACKOFF


def _set_manifest(result: RegistryImage, manifest: Manifest) -> None:
    """Set the current manifest, and add the previous one's digests to a history of limited length."""
    if result.digest:
        # `children` are the per-platform digests of a multi-platform image.
        history = [*result.former_digests, result.digest, *result.children]
        result.former_digests = history[-MAX_FORMER_DIGESTS:]
    result.digest = manifest.digest
    result.children = list(manifest.children)
