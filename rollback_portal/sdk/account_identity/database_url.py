"""Parses a database URL into a normalised identity for comparison. No I/O."""

from __future__ import annotations

import re
from urllib.parse import parse_qs, unquote, urlsplit

from rollback_portal.sdk.account_identity.account import DEFAULT_PORTS, Account, normalise_netloc

ENGINE_BY_SCHEME = {
    "postgresql": "postgresql", "postgres": "postgresql", "pgsql": "postgresql", "postgis": "postgresql",
    "mysql": "mysql", "mariadb": "mysql", "mongodb": "mongodb", "redis": "redis", "rediss": "redis",
}  # fmt: skip
SUPABASE_HOST_RE = re.compile(r"db\.([a-z0-9]+)\.supabase\.(?:co|com)")
SUPABASE_POOLER_HOST_RE = re.compile(r".*\.pooler\.supabase\.(?:co|com)")
NEON_POOLER_HOST_RE = re.compile(r"^(ep-[a-z0-9-]+)-pooler(?=\.)")


def identify_database(url: str, *, user: str = "") -> Account | None:
    """Return the database that a URL points to, regardless of user, options or connection pooler.

    Return None if the text is not a database URL. An IP address and a hostname of the same machine count as different
    databases.
    """
    scheme, separator, remainder = url.strip().removeprefix("jdbc:").partition("://")
    engine = ENGINE_BY_SCHEME.get(scheme.partition("+")[0].lower())
    if engine is None or not separator:
        return None
    try:
        parts = urlsplit(f"{engine}://{remainder}")
        options = {option: values[-1] for option, values in parse_qs(parts.query).items()}
        if host := options.get("host"):
            parts = parts._replace(netloc=f"{host}:{options.get('port') or parts.port or DEFAULT_PORTS[engine]}")
        server = NEON_POOLER_HOST_RE.sub(_first_group, normalise_netloc(parts))
    except ValueError:  # malformed URL
        return None
    user = user or unquote(parts.username or options.get("user", ""))
    host = (parts.hostname or "").rstrip(".").lower()
    if supabase_match := SUPABASE_HOST_RE.fullmatch(host):
        return Account.from_names("supabase", project=supabase_match[1])
    if SUPABASE_POOLER_HOST_RE.fullmatch(host) and "." in user:
        return Account.from_names("supabase", project=user.rpartition(".")[2])
    database_name = options.get("dbname") or unquote(parts.path.strip("/")) or user
    return Account.from_names("database", database=f"{engine}://{server}/{database_name}")


def _first_group(match: re.Match[str]) -> str:
    return match[1]
