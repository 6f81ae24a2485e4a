"""Reads status and yes/no cells, such as those that mark an account as inactive in a directory export. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass

from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import starts_with_date
from apps.core.parsing.whitespace import excerpt
from apps.web.bulk_import.columns import Column, Selection, normalise_heading
from apps.web.bulk_import.table import Cell, Row

TRUE_VALUES = frozenset({"yes", "true", "1", "x", "y", "t", "✓", "✔", "ja", "wahr", "oui", "vrai", "sí", "si"})
FALSE_VALUES = frozenset({"no", "false", "0", "n", "f", "nein", "falsch", "non", "faux"})
NULL_VALUES = frozenset({"", "-", "–", "null", "none", "n/a", "never"})
# Normalised like headings. Slack puts the account type in its status column, and Okta the state of the password.
ACTIVE_STATUSES = frozenset({
    "active", "enabled", "current", "employed", "invited", "pending", "approved", "aktiv", "actif", "activo",
    "member", "fullmember", "admin", "owner", "primaryowner", "workspaceadmin", "workspaceowner", "orgadmin",
    "orgowner", "guest", "singlechannelguest", "multichannelguest", "invitedmember",
    "staged", "provisioned", "pendinguseraction", "recovery", "passwordreset", "passwordexpired", "lockedout",
    "customer", "client", "trial", "trialing",
})  # fmt: skip
INACTIVE_STATUSES = frozenset({
    "suspended", "disabled", "deactivated", "deleted", "inactive", "notactive", "archived", "deprovisioned", "blocked",
    "banned", "removed", "terminated", "offboarded", "left", "former", "closed", "cancelled", "canceled", "churned",
    "resigned", "retired", "pendingdeletion", "bot", "inaktiv", "gesperrt", "deaktiviert", "inactif", "suspendu",
    "desactive", "inactivo", "suspendido",
})  # fmt: skip
DISABLED_STATES = ("suspended", "disabled", "deactivated", "deleted", "archived", "inactive", "blocked", "terminated")
ENABLED_HEADINGS = (
    "active", "is active", "active status", "enabled", "is enabled", "account enabled", "sign in allowed", "aktiv",
    "actif", "activo",
)  # fmt: skip
FIRST_WORD_RE = re.compile(r"[^\W\d_]{1,30}")
DISABLED_HEADINGS = (
    *(
        heading
        for state in DISABLED_STATES
        for heading in (state, f"is {state}", f"account {state}", f"{state} at", f"{state} on", f"{state} date")
    ),
    "block sign in", "sign in blocked", "block credential", "deleted date time", "soft deletion time stamp",
    "deletion time", "termination date", "deactivation date", "suspension date", "suspension status", "is bot",
    "gesperrt",
)  # fmt: skip


@dataclass(frozen=True)
class AccountStatus:
    """What a row's status cells say about a user or client."""

    label: str = ""
    skip_reason: str = ""
    warnings: tuple[str, ...] = ()


def parse_boolean(text: str) -> bool | None:
    """Return True or False for a yes/no cell, and None for anything else."""
    value = text.strip().casefold()
    if value in TRUE_VALUES:
        return True
    if value in FALSE_VALUES:
        return False
    return None


def normalise_status(text: str, decisive_words: Collection[str]) -> str:
    """Return the first word if it is in `decisive_words`, as in “Suspended by admin”, or else the normalised text."""
    match = FIRST_WORD_RE.search(text.casefold())
    return match[0] if match and match[0] in decisive_words else normalise_heading(text)


def read_flag(row: Row, name: str) -> bool | None:
    """Return the value of a yes/no column, or None if the cell is empty. Raises ParseError."""
    cell = row.get_cell(name)
    value = parse_boolean(cell.text)
    if value is None and not is_null(cell):
        raise ParseError(f"Invalid value “{excerpt(cell.text)}” in column “{cell.heading}”: expected yes or no.")
    return value


def is_null(cell: Cell) -> bool:
    """Return whether the cell is empty or holds a placeholder for no value."""
    return cell.text.casefold() in NULL_VALUES


def read_account_status(row: Row) -> AccountStatus:
    """Derive the account's status from all of the row's status cells. If any says inactive, the row is skipped."""
    cells = [cell for cell in row.sources.get("status", ()) if not is_null(cell)]
    if not cells:
        return AccountStatus()
    warnings = []
    for cell in cells:
        is_active = _is_active(cell)
        if is_active is None:
            warnings.append(f"Unknown status: {cell.description}. The row is treated as active.")
        elif not is_active:
            return AccountStatus(skip_reason=f"Not an active account: {cell.description}.")
    if warnings:
        return AccountStatus("unknown", warnings=tuple(warnings))
    return AccountStatus("active")


def _is_active(cell: Cell) -> bool | None:
    """Return whether the cell marks the account as active, or None if its value is unknown."""
    status = normalise_status(cell.text, DISABLED_STATES)
    if status in ACTIVE_STATUSES:
        return True
    if status in INACTIVE_STATUSES:
        return False

    yes_or_no = parse_boolean(cell.text)
    has_negative_heading = normalise_heading(cell.heading) in _DISABLED_KEYS  # such as “Suspended”
    if not has_negative_heading:
        return yes_or_no
    # Under a negative heading, both “yes” and a date (when the account was disabled) mean inactive.
    if starts_with_date(cell.text):
        return False
    return None if yes_or_no is None else not yes_or_no


_DISABLED_KEYS = frozenset(map(normalise_heading, DISABLED_HEADINGS))
ACCOUNT_STATUS_COLUMN = Column(
    "status",
    (
        "user status", "account status", "account state", "okta user status", "member status", "membership status",
        "employment status", "employee status", "worker status", "client status", "customer status", "statut",
        *ENABLED_HEADINGS, *DISABLED_HEADINGS,
    ),
    accepts=lambda cell: normalise_heading(cell) in ACTIVE_STATUSES | INACTIVE_STATUSES,
    ambiguous_aliases=("state", "estado", "account type"),  # in Entra ID, `state` is part of the postal address
    selection=Selection.ALL,
    qualifier=True,
)  # fmt: skip
