"""Reads which database a URL leads to, in the one way in which databases are compared. Pure."""

from __future__ import annotations

import re
from urllib.parse import parse_qs, unquote, urlsplit

from rollback_portal.sdk.account_identity.account import PORTS, Account, server_of

DATABASES = {
    "postgresql": "postgresql", "postgres": "postgresql", "pgsql": "postgresql", "postgis": "postgresql",
    "mysql": "mysql", "mariadb": "mysql", "mongodb": "mongodb", "redis": "redis", "rediss": "redis",
}  # fmt: skip
SUPABASE = re.compile(r"db\.([a-z0-9]+)\.supabase\.(?:co|com)")
SUPABASE_POOL = re.compile(r".*\.pooler\.supabase\.(?:co|com)")
NEON_POOL = re.compile(r"^(ep-[a-z0-9-]+)-pooler(?=\.)")


def database(url: str, *, user: str = "") -> Account | None:
    """Return the database that a URL leads to, whoever signs in, with whichever options, by its pool or directly.

    None where the text is no such URL. An address and another name of the same machine cannot be told to be one: they
    are two databases here.
    """
    scheme, found, rest = url.strip().removeprefix("jdbc:").partition("://")
    kind = DATABASES.get(scheme.partition("+")[0].lower())
    if kind is None or not found:
        return None
    try:
        parts = urlsplit(f"{kind}://{rest}")
        options = {name: values[-1] for name, values in parse_qs(parts.query).items()}
        if host := options.get("host"):
            parts = parts._replace(netloc=f"{host}:{options.get('port') or parts.port or PORTS[kind]}")
        server = NEON_POOL.sub(_first, server_of(parts))
    except ValueError:  # nobody can call it
        return None
    user = user or unquote(parts.username or options.get("user", ""))
    host = (parts.hostname or "").rstrip(".").lower()
    if project := SUPABASE.fullmatch(host):
        return Account.of("supabase", project=project[1])
    if SUPABASE_POOL.fullmatch(host) and "." in user:
        return Account.of("supabase", project=user.rpartition(".")[2])
    name = options.get("dbname") or unquote(parts.path.strip("/")) or user
    return Account.of("database", database=f"{kind}://{server}/{name}")


def _first(found: re.Match[str]) -> str:
    return found[1]
