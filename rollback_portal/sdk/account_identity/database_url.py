"""Parses a database URL into a normalised identity for comparison. No I/O."""

from __future__ import annotations

import re
from urllib.parse import parse_qs, unquote, urlsplit

from rollback_portal.sdk.account_identity.account import DEFAULT_PORTS, Account, normalise_netloc

ENGINE_BY_SCHEME = {
    "postgresql": "postgresql", "postgres": "postgresql", "pgsql": "postgresql", "postgis": "postgresql",
    "mysql": "mysql", "mariadb": "mysql", "mongodb": "mongodb", "redis": "redis", "rediss": "redis",
}  # fmt: skip
SUPABASE_HOST_RE = re.compile(r"db\.(?P<project>[a-z0-9]+)\.supabase\.(?:co|com)")
SUPABASE_POOLER_HOST_RE = re.compile(r".*\.pooler\.supabase\.(?:co|com)")
NEON_POOLER_HOST_RE = re.compile(r"^(?P<endpoint>ep-[a-z0-9-]+)-pooler(?=\.)")


def identify_database(url: str, *, user: str = "") -> Account | None:
    """Return the database that a URL points to, regardless of user, options or connection pooler.

    Return None if the text is not a database URL. An IP address and a hostname of the same machine count as different
    databases.
    """
    scheme, separator, remainder = url.strip().removeprefix("jdbc:").partition("://")
    dialect, _, _driver = scheme.partition("+")  # as in postgresql+psycopg
    engine = ENGINE_BY_SCHEME.get(dialect.lower())
    if engine is None or not separator:
        return None
    try:
        parts = urlsplit(f"{engine}://{remainder}")
        options = {option: values[-1] for option, values in parse_qs(parts.query).items()}
        if query_host := options.get("host"):  # takes precedence over the URL's own host
            port = options.get("port") or parts.port or DEFAULT_PORTS[engine]
            parts = parts._replace(netloc=f"{query_host}:{port}")
        # A Neon pooler's host is its endpoint's host with "-pooler" added.
        server = NEON_POOLER_HOST_RE.sub(lambda match: match["endpoint"], normalise_netloc(parts))
    except ValueError:  # malformed URL
        return None

    if not user:
        user = unquote(parts.username or options.get("user", ""))
    host = (parts.hostname or "").rstrip(".").lower()
    if supabase_account := _identify_supabase_project(host, user):
        return supabase_account
    name_in_path = unquote(parts.path.strip("/"))
    database_name = options.get("dbname") or name_in_path or user  # libpq defaults to the user's name
    return Account.from_names("database", database=f"{engine}://{server}/{database_name}")


def _identify_supabase_project(host: str, user: str) -> Account | None:
    """Return the Supabase project behind a direct or pooled connection, or None for any other host."""
    if match := SUPABASE_HOST_RE.fullmatch(host):
        return Account.from_names("supabase", project=match["project"])
    if SUPABASE_POOLER_HOST_RE.fullmatch(host) and "." in user:
        _role, _, project = user.rpartition(".")  # the shared pooler takes the user as ROLE.PROJECT
        return Account.from_names("supabase", project=project)
    return None
