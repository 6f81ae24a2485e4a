"""Asks for confirmation before a change to users, roles or rules leaves the team unable to roll back."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from django.http import HttpResponse
from django.shortcuts import render

from apps.accounts.models import Person
from apps.core.hooks import RequiredHook
from apps.web.pre_approval_tracking import report_suspensions
from apps.web.requests import Request

CONFIRMATION_FIELD = "accept_lockout"


@dataclass(frozen=True)
class LockoutWarning:
    """Something that the team could no longer do after a change, and how to avoid that."""

    code: str
    message: str
    remedy: str


Change = Callable[[], object]
LockoutCheck = Callable[[Person, Change], Sequence[LockoutWarning]]
_lockout_check: RequiredHook[LockoutCheck] = RequiredHook("lockout check")


def register_lockout_check(check: LockoutCheck) -> None:
    """Register the callback that tries a user's change and returns its warnings. Call once, from `registrations.py`."""
    _lockout_check.set(check)


def warn_of_lockout(request: Request, change: Change, *, action: str, cancel_url: str) -> HttpResponse | None:
    """Return a page that warns of the change and submits the form again, or None if the view may go ahead.

    `change` runs in a transaction that is always rolled back, so it must affect only the database. Its errors
    propagate. `action` names it, such as "Deactivate Ann".
    """
    if request.POST.get(CONFIRMATION_FIELD):
        report_suspensions(request.organisation)
        return None
    warnings = _lockout_check.get()(request.person, change)
    if not warnings:
        return None
    form_values = [
        (name, value) for name, values in request.POST.lists() for value in values if name != "csrfmiddlewaretoken"
    ]
    context = {
        "action": action,
        "warnings": warnings,
        "remedies": list(dict.fromkeys(warning.remedy for warning in warnings)),
        "hidden_fields": [*form_values, (CONFIRMATION_FIELD, "on")],
        "cancel_url": cancel_url,
    }
    return render(request, "web/lockout_warning.html", context)
