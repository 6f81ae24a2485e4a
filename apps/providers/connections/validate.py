"""Validation of connection input against the fields its provider declares. Never calls the provider."""

from __future__ import annotations

import json
import math
import re
import unicodedata
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from apps.accounts.models import Organisation
from apps.core.exceptions import InvalidInputError
from apps.providers.models import Runner
from apps.providers.registry import UnknownProviderError
from apps.providers.registry import get_provider as get_registered_provider
from rollback_portal.sdk.contract import ConnectionConfig, Provider
from rollback_portal.sdk.declarations import Field
from rollback_portal.sdk.network import egress_policy

MAX_VALUE_LENGTH = 10_000  # the longest known credential is a JSON key file of about 2,500 characters
MAX_JSON_DEPTH = 20
MAX_NAME_LENGTH = 120
MAX_URL_LENGTH = 500


def require_provider(slug: str) -> Provider:
    """Return the provider for `slug`. Raises InvalidInputError if it is unknown."""
    try:
        return get_registered_provider(slug)
    except UnknownProviderError:
        raise InvalidInputError("Unknown provider.", code="unknown_reference", field="provider")


def clean_name(name: str) -> str:
    """Return the display name without surrounding whitespace. Raises InvalidInputError."""
    name = _reject_control_characters(name.strip(), "name")
    if not name:
        raise InvalidInputError("Enter a connection name.", field="name")
    if len(name) > MAX_NAME_LENGTH:
        raise InvalidInputError(f"The name must be at most {MAX_NAME_LENGTH} characters.", field="name")
    return name


def clean_base_url(base_url: str, schemes: Sequence[str] = ("https", "http"), *, has_runner: bool = False) -> str:
    """Return a URL that the egress policy allows, or an empty string. Raises InvalidInputError.

    Behind a runner the host may be private: the portal never connects to it, and the runner has its own allowlist.
    """
    base_url = egress_policy.encode_domain(base_url.strip())
    if not base_url:
        return ""
    if not schemes:
        raise InvalidInputError("This provider does not use a base URL. Leave the field empty.", field="base_url")
    if len(base_url) > MAX_URL_LENGTH:
        raise InvalidInputError(f"The URL must be at most {MAX_URL_LENGTH} characters.", field="base_url")
    is_web_provider = "https" in schemes
    if "://" not in base_url and not is_web_provider:
        base_url = f"{schemes[0]}://{base_url}"  # mail servers and databases are usually given as a bare host
    try:
        if has_runner:
            _validate_url_syntax(base_url, schemes=schemes)
        else:
            egress_policy.validate_url(base_url, schemes=schemes)
    except egress_policy.AddressNotAllowedError as error:
        raise InvalidInputError(str(error), code="address_not_allowed", field="base_url")
    if "?" in base_url:
        raise InvalidInputError("The URL must not include a query string.", field="base_url")
    return base_url.rstrip("/")


def clean_runner(provider: Provider, organisation_id: UUID, runner_id: str | UUID | None) -> Runner | None:
    """Return the organisation's runner with this ID, or None for an empty one. Raises InvalidInputError."""
    if not runner_id:
        if provider.requires_runner:
            raise InvalidInputError(f"Select a runner. {provider.name} works only through a runner.", field="runner")
        return None
    if provider.runner_kind is None:
        raise InvalidInputError(f"{provider.name} cannot use a runner. Leave the field empty.", field="runner")
    try:
        runner = Runner.objects.get(organisation_id=organisation_id, pk=UUID(str(runner_id)))
    except ValueError, Runner.DoesNotExist:
        raise InvalidInputError("Unknown runner.", code="unknown_reference", field="runner") from None
    if runner.revoked_at:
        raise InvalidInputError(f"The runner “{runner}” is revoked. Select another runner.", field="runner")
    return runner


def clean_fields(
    fields: Sequence[Field], raw_values: Mapping[str, object], group: str, *, has_runner: bool = False
) -> dict[str, Any]:
    """Validate `raw_values` against `fields`. `group` ("settings" or "credentials") is used in errors.

    Raises InvalidInputError for an unknown name, a missing required value or a value of the wrong kind.
    """
    fields_by_name = {field.name: field for field in fields}
    for name in raw_values:
        if name not in fields_by_name:
            raise InvalidInputError(f"Unknown field “{name}” in this provider's {group}.", field=f"{group}.{name}")
    clean_values = {}
    for name, field in fields_by_name.items():
        value = _clean_value(field, raw_values.get(name), f"{group}.{name}", has_runner)
        is_waived_by_runner = has_runner and field.local_only  # such a field is unused if there is a runner
        if value is not None:
            clean_values[name] = value
        elif field.required and not is_waived_by_runner:
            raise InvalidInputError(f"“{field.alias or name}” ({field.label}) is required.", field=f"{group}.{name}")
    return clean_values


def reject_shared_account(provider: Provider, access: ConnectionConfig) -> None:
    """Raise InvalidInputError if a multi-tenant installation would use the portal's own service account."""
    if provider.signs_in_as_portal(access) and Organisation.objects.count() > 1:
        raise InvalidInputError(
            "The portal's service account cannot be used when the installation has multiple organisations. "
            "Enter your own URL and token.",
            field=f"credentials.{provider.credentials[0].name}",
        )


def _validate_url_syntax(url: str, *, schemes: Sequence[str]) -> None:
    """Check a URL's form without resolving its host."""
    if not _is_well_formed_url(url, schemes):
        raise InvalidInputError(
            f"Enter a URL such as {schemes[0]}://host:port, without a user name or password.", field="base_url"
        )


def _is_well_formed_url(url: str, schemes: Sequence[str]) -> bool:
    if not url.isprintable() or re.search(r"[ #\\]", url):
        return False
    try:
        parts = urlsplit(url)
        has_address = bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    has_user_info = "@" in parts.netloc
    return parts.scheme in schemes and has_address and not has_user_info


def _clean_value(field: Field, value: object, field_path: str, has_runner: bool) -> object:
    """Return the validated value, or None if it is empty."""
    if value in (None, "", {}):
        return None
    if field.kind == "json":
        if field.allow_nested:
            return _clean_nested_json(value, field_path)
        return _clean_json(value, field_path)

    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    if field.kind == "number" and is_number:
        value = f"{value}"
    if not isinstance(value, str):
        raise InvalidInputError(f"“{field.name}” must be a string.", field=field_path)
    value = _reject_control_characters(value.strip().replace("\r\n", "\n"), field_path)
    if not value:
        return None

    if len(value) > MAX_VALUE_LENGTH:
        raise InvalidInputError(f"“{field.name}” must be at most {MAX_VALUE_LENGTH} characters.", field=field_path)
    if field.kind == "url":
        _validate_url(value, field_path, has_runner)
    elif field.kind == "number" and not re.fullmatch(r"-?[0-9]{1,18}(\.[0-9]{1,9})?", value):
        raise InvalidInputError(f"“{field.name}” must be a number, such as 42 or 0.5.", field=field_path)
    elif field.kind == "choice" and value not in field.choices:
        raise InvalidInputError(f"“{field.name}” must be one of: {', '.join(field.choices)}.", field=field_path)
    elif field.kind == "email":
        _validate_email_field(field, value, field_path)
    if field.validator:
        try:
            field.validator(value)
        except ValueError as error:
            raise InvalidInputError(str(error), field=field_path) from None
    return value


def _validate_email_field(field: Field, value: str, field_path: str) -> None:
    try:
        validate_email(value)
    except ValidationError:
        raise InvalidInputError(
            f"“{field.name}” must be a valid email address, such as oncall@example.com.", field=field_path
        ) from None


def _validate_url(value: str, field_path: str, has_runner: bool) -> None:
    """Apply the egress policy, because a URL setting may be requested too. A runner has its own allowlist."""
    try:
        if has_runner:
            egress_policy.parse_host_and_port(value)  # checks only the URL's form
        else:
            egress_policy.validate_url(value)
    except egress_policy.AddressNotAllowedError as error:
        raise InvalidInputError(str(error), code="address_not_allowed", field=field_path) from None


def _clean_json(value: object, field_path: str) -> dict[str, str]:
    """Require a flat object of strings, such as headers."""
    if not isinstance(value, dict) or not _has_only_strings(value):
        raise InvalidInputError("Enter a JSON object with string values.", field=field_path)
    return {
        _reject_control_characters(name.strip(), field_path): _reject_control_characters(text.strip(), field_path)
        for name, text in value.items()
    }


def _has_only_strings(mapping: Mapping[object, object]) -> bool:
    return all(isinstance(key, str) and isinstance(value, str) for key, value in mapping.items())


def _clean_nested_json(value: object, field_path: str) -> dict[str, object]:
    """Require an object of JSON values that Postgres can store, and strip its top-level keys and strings."""
    if not isinstance(value, dict):
        raise InvalidInputError("Enter a JSON object.", field=field_path)
    clean_object: dict[str, object] = _clean_json_node(value, field_path, depth=0)
    if len(json.dumps(clean_object, ensure_ascii=False)) > MAX_VALUE_LENGTH:
        raise InvalidInputError(f"The JSON must be at most {MAX_VALUE_LENGTH} characters.", field=field_path)
    return {name.strip(): entry.strip() if isinstance(entry, str) else entry for name, entry in clean_object.items()}


def _clean_json_node(node: object, field_path: str, depth: int) -> Any:
    if depth > MAX_JSON_DEPTH:
        raise InvalidInputError(f"The JSON must be at most {MAX_JSON_DEPTH} levels deep.", field=field_path)
    if isinstance(node, dict):
        return {
            _reject_control_characters(name, field_path): _clean_json_node(entry, field_path, depth + 1)
            for name, entry in node.items()
        }
    if isinstance(node, list):
        return [_clean_json_node(entry, field_path, depth + 1) for entry in node]
    if isinstance(node, float) and not math.isfinite(node):
        raise InvalidInputError("JSON numbers must be finite.", field=field_path)
    return _reject_control_characters(node, field_path) if isinstance(node, str) else node


def _reject_control_characters(text: str, field_path: str) -> str:
    """Reject control characters and surrogates: no provider accepts them and Postgres cannot store some."""
    if any(unicodedata.category(character) in ("Cc", "Cs") for character in text if character not in "\n\t"):
        raise InvalidInputError("Control characters are not allowed.", field=field_path)
    return text
