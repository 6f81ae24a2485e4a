"""Who may make and check connections, answered with a reason."""

from __future__ import annotations

from typing import Any

from apps.accounts.permission_codes import ADMINISTER, ASK_DATABASES, OPERATE, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.providers.models import Connection
from apps.timeline.exceptions import YES, Answer


def may_connect(person: Any) -> Answer:
    """Only administrators: a connection carries the organisation's credentials."""
    return may(person, ADMINISTER)


def may_check(person: Any, connection: Connection) -> Answer:
    """Administrators, and whoever operates rollbacks: a check only reads, and is wanted at 3 a.m."""
    return YES if may(person, OPERATE, connection) else may(person, ADMINISTER, connection)


def may_ask(person: Any, connection: Any) -> Answer:
    """Whoever has the right for it: an answer can hold customers' data, unlike the check of a connection."""
    return may(person, ASK_DATABASES, connection)


def may_see(person: Any) -> Answer:
    """Everybody inside; which accounts an organisation has is nothing for its stakeholders."""
    return YES if may(person, SEE_INTERNAL) else may(person, ADMINISTER)
