"""Validates and normalises input about services, environments and deployments. No side effects."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import TypedDict
from urllib.parse import quote

from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_text
from apps.deployments.models import MAX_VERIFICATION_MINUTES, ROLES
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.providers.runners import PUBLIC_PORTS, build_probe_route
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.timestamps import parse_timestamp

RESERVED_SLUGS = {"new"}  # would shadow other URLs
MAX_ITEMS = 200
MAX_LOSSES = 50  # per deployment, because every approver of a rollback must accept each one
MAX_CLOCK_SKEW = timedelta(minutes=10)  # a pipeline's clock may be ahead
ADDITIVE = "additive"
MIGRATION_KINDS = (ADDITIVE, "destructive")
_SLUG_RE = re.compile(r"[a-z0-9][a-z0-9_-]*\Z")
HEADER_NAME_RE = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+\Z")  # RFC 9110 token
_IMAGE_DIGEST_RE = re.compile(r"[a-z0-9]{1,20}:[0-9a-f]{32,128}\Z")


def clean_image_digest(value: str) -> str:
    """Return the lowercase digest, which may follow an image name and "@". Raises InvalidInputError for a tag."""
    _, _, digest = value.strip().lower().rpartition("@")
    if value.strip() and not _IMAGE_DIGEST_RE.match(digest):
        raise InvalidInputError(
            "“image_digest” must be a digest such as sha256:4f53…, not a tag.", field="image_digest"
        )
    return digest


def clean_slug(value: str, field: str, *, limit: int = 60) -> str:
    """Return a URL-safe slug that is not reserved. Raises InvalidInputError."""
    value = clean_text(value, field, limit=limit)
    if value in RESERVED_SLUGS:
        raise InvalidInputError(f"“{value}” is reserved. Choose a different value for “{field}”.", field=field)
    if not _SLUG_RE.match(value):
        raise InvalidInputError(
            f"“{field}” must contain only lowercase letters, digits, “-” and “_”, and start with a letter or digit.",
            field=field,
        )
    return value


def clean_rto_minutes(value: int) -> int:
    """Return the recovery time objective, from one minute to one week. Raises InvalidInputError."""
    if not 1 <= value <= 10_080:
        raise InvalidInputError("The RTO must be between 1 and 10,080 minutes (one week).", field="rto_minutes")
    return value


def clean_verification_minutes(value: int) -> int:
    """Return how long a release is observed, from one minute to one day. Raises InvalidInputError."""
    if not 1 <= value <= MAX_VERIFICATION_MINUTES:
        raise InvalidInputError(
            f"The verification window must be between 1 and {MAX_VERIFICATION_MINUTES:,} minutes.",
            field="verification_minutes",
        )
    return value


def clean_public_url(value: str, hosting: Connection | None = None) -> str:
    """Return the URL or "". Raises InvalidInputError unless the portal or the runner of `hosting` may request it."""
    value = egress_policy.encode_domain(clean_text(value, "public_url", limit=500, required=False))
    value = re.sub(r"[^\x00-\x7f]+", lambda match: quote(match[0]), value)
    value = clean_text(value, "public_url", limit=500, required=False).rstrip("/")  # encoding makes it longer
    if not value:
        return ""
    route = build_probe_route(hosting)  # None unless the environment is hosted through a runner
    try:
        if route and route.declares(value):  # the runner's configuration allows this URL, even if it is private
            egress_policy.parse_host_and_port(value)  # validates only the syntax
        else:
            egress_policy.validate_url(value, public_ports=PUBLIC_PORTS)
    except egress_policy.AddressNotAllowedError as error:
        message = str(error)
        if route:
            message += f" The runner can check a private URL that matches “url” in its [{route.label}] table."
        raise InvalidInputError(message, code="address_not_allowed", field="public_url")
    return value


def clean_version_endpoint(endpoint: Mapping[str, object] | None) -> dict[str, str]:
    """Validate the setting that says where a service reports its version. Raises InvalidInputError.

    It has a URL path, and either the response header or the JSON path that holds the version.
    """
    if not endpoint:
        return {}
    for name, value in endpoint.items():
        if name not in ("path", "header", "json"):
            raise InvalidInputError(
                f"Unknown key “{name}” in “version_endpoint”: expected path, header or json.",
                field=f"version_endpoint.{name}",
            )
        if value is not None and not isinstance(value, str):
            raise InvalidInputError(f"“version_endpoint.{name}” must be a string.", field=f"version_endpoint.{name}")

    def clean_value(key: str) -> str:
        text = str(endpoint.get(key) or "")
        return clean_text(text, f"version_endpoint.{key}", limit=300, required=False)

    path = clean_value("path")
    header = clean_value("header")
    json_path = clean_value("json")
    if not path.startswith("/"):
        raise InvalidInputError("“version_endpoint.path” must start with “/”.", field="version_endpoint.path")
    has_exactly_one_source = bool(header) != bool(json_path)
    if not has_exactly_one_source:
        raise InvalidInputError(
            "“version_endpoint” requires either a header or a JSON path, but not both.", field="version_endpoint"
        )
    if header and not HEADER_NAME_RE.match(header):
        raise InvalidInputError(
            "“version_endpoint.header” is not a valid header name.", field="version_endpoint.header"
        )
    return {"path": path, "header": header} if header else {"path": path, "json": json_path}


def validate_role(role: str, connection: Connection) -> str:
    """Return the role if the connection's provider supports it. Raises InvalidInputError."""
    if role not in ROLES:
        raise InvalidInputError(
            f"Invalid role “{role}”: expected one of {', '.join(ROLES)}.", field=f"connections.{role}"
        )
    supported_roles = get_provider(connection.provider).roles
    if supported_roles and role not in supported_roles:
        raise InvalidInputError(
            (
                f"“{connection.name}” ({connection.provider}) does not support the {role} role. Supported "
                f"roles: {', '.join(supported_roles)}."
            ),
            field=f"connections.{role}",
        )
    return role


def clean_timestamp(value: datetime | None, field: str) -> datetime:
    """Return an aware timestamp that is not in the future, defaulting to now. Raises InvalidInputError.

    A time within MAX_CLOCK_SKEW in the future is clamped to now.
    """
    now = timezone.now()
    if value is None:
        return now
    if timezone.is_naive(value):
        raise InvalidInputError(f"“{field}” must include a time zone, for example 2026-08-18T14:02:00Z.", field=field)
    if value > now + MAX_CLOCK_SKEW:
        raise InvalidInputError(f"“{field}” must not be in the future.", field=field)
    if parse_timestamp(value) is None:  # outside the supported range of dates
        raise InvalidInputError(f"“{field}” is too far in the past.", field=field)
    return min(value, now)


def clean_string_list(values: Sequence[str], field: str) -> list[str]:
    """Return a list of short strings, deduplicated and in their original order. Raises InvalidInputError."""
    _require_max_items(values, field)
    return list(dict.fromkeys(clean_text(value, field, limit=100) for value in values))


class StoredMigration(TypedDict):
    """An entry of `Deployment.migrations`. Entries stored by an earlier version may lack `down`."""

    id: str
    kind: str
    reversible: bool
    down: str  # the compensating step


def clean_migrations(values: Sequence[Mapping[str, object]]) -> list[StoredMigration]:
    """Return the normalised migrations with their kind and reversibility. Raises InvalidInputError."""
    _require_max_items(values, "migrations")
    return [_clean_migration(value, f"migrations.{index}") for index, value in enumerate(values)]


def clean_env_changes(values: Sequence[object]) -> list[str | dict[str, str]]:
    """Return the changed environment variables as names or objects with a name. Values are rejected."""
    _require_max_items(values, "env_changes")
    return [_clean_env_change(value, f"env_changes.{index}") for index, value in enumerate(values)]


def _require_max_items(values: Sequence[object], field: str) -> None:
    if len(values) > MAX_ITEMS:
        raise InvalidInputError(f"“{field}” must have at most {MAX_ITEMS} items.", field=field)


def _clean_migration(migration: Mapping[str, object], field: str) -> StoredMigration:
    kind = migration.get("kind")
    if kind not in MIGRATION_KINDS:
        raise InvalidInputError("The migration kind must be additive or destructive.", field=f"{field}.kind")
    reversible = migration.get("reversible")
    if not isinstance(reversible, bool):
        raise InvalidInputError("“reversible” must be true or false.", field=f"{field}.reversible")
    return {
        "id": clean_text(str(migration.get("id") or ""), f"{field}.id", limit=200),
        "kind": str(kind),
        "reversible": reversible,
        "down": clean_text(str(migration.get("down") or ""), f"{field}.down", limit=2000, required=False),
    }


def _clean_env_change(change: object, field: str) -> str | dict[str, str]:
    """Validate a changed environment variable: its name, or an object that describes it without its value."""
    if isinstance(change, str):
        return clean_text(change.partition("=")[0], field, limit=200)  # never the value in "NAME=value"
    if not isinstance(change, Mapping) or not isinstance(change.get("name"), str):
        raise InvalidInputError("Expected a variable name, or an object with a “name” field.", field=field)
    if "value" in change:
        raise InvalidInputError("Variable values are not stored. Remove “value”.", field=f"{field}.value")
    # Any other field, such as "before" or "hash", may give a value away.
    return {
        key: clean_text(str(change[key]).partition("=")[0], field, limit=300, required=False)
        for key in ("name", "change")
        if key in change
    }
