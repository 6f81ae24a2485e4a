"""Reads from the Lambda API. Source: the `lambda` service model in botocore."""

from __future__ import annotations

from typing import Any, NamedTuple
from urllib.parse import quote

from rollback_portal.adapters.aws_lambda.function_names import parse_function_name
from rollback_portal.sdk.api_client import AccessDeniedError, Query, quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCause, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.aws import AwsClient, get_region

API = AwsClient("AWS Lambda", service="lambda")
FUNCTIONS_PATH = "/2015-03-31/functions"
PAGE_SIZE, MAX_PAGES = 50, 40
MAX_ALIAS_LENGTH = 128

Record = dict[str, Any]


class Listing(NamedTuple):
    records: list[Record]
    is_complete: bool


def get_function_name(access: ConnectionConfig) -> str:
    """Return the function's name or ARN, without a qualifier, for use in a URL. Raises ProviderError."""
    text = access.settings.get("function", "")
    try:
        function = parse_function_name(text)
    except ValueError as error:
        raise ProviderError(f"“{sanitise_text(text)}” is not valid as a function name. {error}") from None
    if function.qualifier not in ("", access.settings.get("alias")):
        raise ProviderError(
            f"The function's qualifier “{function.qualifier}” is not the connection's alias. Remove it."
        )
    return quote(text.removesuffix(f":{function.qualifier}"), safe="")


def get_alias_name(access: ConnectionConfig) -> str:
    """Return the alias's name for use in a URL. Raises ProviderError."""
    return quote_path_segment(access.settings.get("alias"), "an alias name", MAX_ALIAS_LENGTH)


def get_alias_path(access: ConnectionConfig) -> str:
    """Return the API path of the alias. Raises ProviderError."""
    return f"{FUNCTIONS_PATH}/{get_function_name(access)}/aliases/{get_alias_name(access)}"


def fetch_alias(access: ConnectionConfig) -> Record:
    """Return the alias. Raises ProviderError."""
    if (alias := _fetch_optional(access, get_alias_path(access), None, "The alias")) is None:
        raise AccessDeniedError(
            f"AWS Lambda has no function {get_function_name(access)} with the alias {get_alias_name(access)} in "
            f"{get_region(access)}. Check the names and the region.",
            cause=ErrorCause.from_status(404),
        )
    return alias


def fetch_version(access: ConnectionConfig, version: str) -> Record | None:
    """Return a version's configuration, or None if it was deleted. Unlike a listing, it includes the state."""
    path = f"{FUNCTIONS_PATH}/{get_function_name(access)}/configuration"
    return _fetch_optional(access, path, {"Qualifier": version}, f"Version {version}")


def fetch_provisioned_concurrency(access: ConnectionConfig) -> Record | None:
    """Return the alias's provisioned concurrency, or None if it has none."""
    path = f"/2019-09-30/functions/{get_function_name(access)}/provisioned-concurrency"
    return _fetch_optional(access, path, {"Qualifier": get_alias_name(access)}, "The provisioned concurrency")


def list_versions(access: ConnectionConfig) -> list[Record]:
    """Return the published versions, newest first. Lambda lists the oldest first, so every page is needed."""
    versions, is_complete = list_pages(access, f"{FUNCTIONS_PATH}/{get_function_name(access)}/versions", "Versions")
    if not is_complete:
        raise AccessDeniedError(
            f"The function has more than {PAGE_SIZE * MAX_PAGES} versions, which is too many to list. Delete old ones."
        )
    published = [version for version in versions if version["Version"].isdecimal()]  # excludes "$LATEST"
    return sorted(published, key=lambda version: int(version["Version"]), reverse=True)


def list_pages(access: ConnectionConfig, path: str, key: str) -> Listing:
    """Return the items under `key` from up to `MAX_PAGES` pages, and whether those are all. Raises ProviderError."""
    records: list[Record] = []
    marker = None
    for _ in range(MAX_PAGES):
        page = API.read_json(access, path, f"The {key.lower()}", {"Marker": marker, "MaxItems": PAGE_SIZE})
        records += page[key]
        marker = page.get("NextMarker")
        if not marker:
            break
    return Listing(records, is_complete=not marker)


def _fetch_optional(access: ConnectionConfig, path: str, query: Query | None, subject: str) -> Record | None:
    response = API.read(access, path, query)
    if response.status == 404:
        return None
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return dict(response.json())
