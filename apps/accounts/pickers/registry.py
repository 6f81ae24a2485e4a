"""Which pickers there are. The app whose things they offer registers them in its `apps.py`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

from django.urls import reverse

from apps.accounts.pickers.picker import Picker
from apps.timeline.exceptions import Answer, Missing

Make = Callable[[Any, str], Picker]
Admit = Callable[[Any], Answer]
_made: dict[str, tuple[Make, Admit]] = {}


def offer_picker(name: str, make: Make, *, to: Admit) -> None:
    """Register a picker. `make(person, of)` returns what the person may choose from, for the thing that `of` names."""
    _made[name] = (make, to)


def picker(name: str, person: Any, of: Any = "") -> Picker:
    """Return what a person may choose from in a form. `of` narrows it, and each picker says how."""
    return addressed(name, str(of), _made[name][0](person, str(of)))


def addressed(name: str, of: str, made: Picker) -> Picker:
    """Tell a picker the address at which a browser finds the same; for pages that have read its choices already."""
    made.address = f"{reverse('accounts:picker', args=[name])}?{urlencode({'of': of, 'q': ''})}"
    return made


def asked_for(name: str, person: Any, of: str) -> Picker:
    """Return a picker for a browser that searches. Raises Missing or Forbidden."""
    if name not in _made:
        raise Missing("There is no such thing here.")
    _made[name][1](person).or_refuse()
    return picker(name, person, of)
