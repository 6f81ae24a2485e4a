"""What the playbooks of an organisation ask databases in words of their own. The playbooks app registers them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from apps.providers import permissions
from apps.timeline.isolation.foreign_keys import OrganisationRow
from rollback_portal.sdk.contract import Call, Provider

Known = Callable[[Any], Iterable[str]]
_known: list[Known] = []


def questions_come_from(known: Known) -> None:
    """Register who knows the texts of an organisation's published playbooks. Called once, from an app's ready()."""
    _known[:] = [known]


def why_not_asked(owner: OrganisationRow, provider: Provider, call: Call, *, by: Any) -> str:
    """Return why a call is not put to a database of the owner's organisation by hand, or an empty text.

    By words of their own somebody could read every row, so they are those of a published playbook, and `by` needs the
    right to ask.
    """
    asked = {question.strip() for question in provider.questions(call)}
    if asked and not permissions.may_ask(by, owner):
        return "You do not have permission to query databases by hand, so the database was not asked."
    if not asked or asked <= {text.strip() for known in _known for text in known(owner.organisation_id)}:
        return ""
    return "No published playbook asks this, so the database was not asked. Publish the playbook that does."
