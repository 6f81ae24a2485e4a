"""Identifies the credentials that a connection can use although no one entered a secret for them.

These are a runner's token, an assumed role and the portal's own identities. Each is an `Account` whose kind names the
type of credential in messages, and which has no address, so it never matches a resource.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import suppress

from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection, Runner
from rollback_portal.runner.network.http_messages import InvalidMessageError, parse_url
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.runners import JobKind

logger = logging.getLogger(__name__)

RUNNER_CREDENTIAL_KIND = "runner token"


def list_ambient_credentials(connection: Connection) -> tuple[Account, ...]:
    """Return the credentials that the connection can use without a stored secret, such as roles and runner tokens.

    Makes no network calls.
    """
    provider = registry.get_provider(connection.provider)
    access = credentials.build_config(connection, credentials.read_credentials_or_empty(connection))
    runner = connection.runner if provider.runner_kind == JobKind.HTTP else None  # runner tokens apply only to HTTP
    try:
        identities = provider.list_ambient_credentials(access)
        urls = provider.list_runner_token_urls(access) if runner else ()
    except Exception:
        # Invalid settings can crash an adapter. Approval rules depend on this result, so fail safe: report a generic
        # credential, as if it were shared with the provider's other connections.
        logger.exception("Could not determine the credentials of connection %s; assuming shared ones.", connection.pk)
        identities = (Account.from_names(f"{provider.name} credential"),)
        urls = (connection.base_url,)
    if runner and urls:
        return (*identities, *_list_runner_tokens(runner, urls))
    return identities


def _list_runner_tokens(runner: Runner, urls: Sequence[str]) -> list[Account]:
    """Return an identifier for each token that the self-hosted runner would add to requests for these URLs.

    The portal never sees the tokens. It identifies each by the `[http.NAME]` table of the runner's TOML configuration
    that defines it and lists its hosts.
    """
    if runner.last_seen_at is None:  # it has never reported its configuration, so assume that it has a token
        return [Account.from_names(RUNNER_CREDENTIAL_KIND, table=str(runner.pk))]
    endpoints = _parse_endpoints(urls)
    tokens = []
    http_tables = runner.inventory.get(JobKind.HTTP, {})
    for name, table in sorted(http_tables.items()):
        hosts = table.get("hosts")
        if not table.get("has_token") or not isinstance(hosts, list):
            continue
        if any(endpoint in hosts for endpoint in endpoints):
            tokens.append(Account.from_names(RUNNER_CREDENTIAL_KIND, table=f"{runner.pk} {name}"))
    return tokens


def _parse_endpoints(urls: Sequence[str]) -> list[str]:
    """Return the endpoint of each valid URL, in the form that a runner's host lists use."""
    endpoints = []
    for url in urls:
        origin = "/".join(url.split("/")[:3]).lower()  # scheme://host:port
        with suppress(InvalidMessageError):  # an invalid URL is never sent to the runner
            endpoints.append(str(parse_url(origin).endpoint))
    return endpoints
