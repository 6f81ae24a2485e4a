"""Go on where a repository was renamed or transferred, as git does: GitHub answers with a redirect to its number.

The address in that answer is never called. Only the number is taken from it, and asked for at the connection's address.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TypeVar

from apps.providers.adapters.github.client import API, Moved, text_of, unreadable
from rollback_portal.sdk.contract import Access

T = TypeVar("T")
_known: dict[tuple[str, str], str] = {}  # address and old name: the name that the repository has now


def followed(access: Access, act: Callable[[Access], T], sign_in: Callable[[Access], Access]) -> T:
    """Act, and once more under the repository's new name where GitHub says that it has moved. Nothing was changed then.

    Raises ProviderError.
    """
    here = (access.base_url, access.settings.get("repository", ""))
    try:
        return act(_named(access, _known.get(here, "")))
    except Moved as moved:
        there = sign_in(access)
        answer = API.read(there, f"/repositories/{moved.number}")
        if not answer.ok:
            raise unreadable(there, answer, f"The repository that was {here[1]}") from None
        _known[here] = text_of(answer.json(), "full_name", what="a repository")
        return act(_named(access, _known[here]))


def _named(access: Access, name: str) -> Access:
    return replace(access, settings={**access.settings, "repository": name}) if name else access
