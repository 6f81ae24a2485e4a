"""Follows a renamed or transferred repository, as git does. GitHub redirects to the repository's ID.

The redirect URL is never requested. Only the ID is taken from it and looked up at the connection's own base URL.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TypeVar

from rollback_portal.adapters.github.client import API, RepositoryMovedError, build_read_error, require_text
from rollback_portal.sdk.contract import ConnectionConfig

T = TypeVar("T")
_renamed_repositories: dict[tuple[str, str], str] = {}  # (base URL, old name): current name


def call_following_rename(
    access: ConnectionConfig,
    operation: Callable[[ConnectionConfig], T],
    authenticate: Callable[[ConnectionConfig], ConnectionConfig],
) -> T:
    """Run the operation, and retry it once under the new name if the repository has moved.

    A redirected request changes nothing, so the retry is safe. Raises ProviderError.
    """
    configured_name = access.settings.get("repository", "")
    cache_key = (access.base_url, configured_name)
    cached_name = _renamed_repositories.get(cache_key, "")
    try:
        return operation(_with_repository(access, cached_name))
    except RepositoryMovedError as error:
        authenticated = authenticate(access)
        response = API.read(authenticated, f"/repositories/{error.repository_id}")
        if not response.ok:
            subject = f"The repository formerly named {configured_name}"
            raise build_read_error(authenticated, response, subject) from None
        new_name = require_text(response.json(), "full_name", expected="a repository")
        _renamed_repositories[cache_key] = new_name
        return operation(_with_repository(access, new_name))


def _with_repository(access: ConnectionConfig, name: str) -> ConnectionConfig:
    return replace(access, settings={**access.settings, "repository": name}) if name else access
