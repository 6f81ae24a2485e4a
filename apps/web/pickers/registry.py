"""The picker registry. An app's `pages.py` imports the modules that declare a picker."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar
from urllib.parse import urlencode

from django.urls import reverse

from apps.accounts.models import Person
from apps.core.discovery import Registry
from apps.core.exceptions import NotFoundError, PermissionResult
from apps.core.pickers.picker import Picker

PickerFactory = Callable[[Person, str], Picker]
PermissionCheck = Callable[[Person], PermissionResult]
Factory = TypeVar("Factory", bound=PickerFactory)
_registry: Registry[str, tuple[PickerFactory, PermissionCheck]] = Registry("pages")


def picker_factory(name: str, *, permission_check: PermissionCheck) -> Callable[[Factory], Factory]:
    """Declare a picker. The decorated `factory(person, context_key)` returns the person's choices for that context."""

    def register(factory: Factory) -> Factory:
        _registry.register(name, (factory, permission_check))
        return factory

    return register


def get_picker(name: str, person: Person, context_key: object = "") -> Picker:
    """Return the named picker for a form. Each picker defines how `context_key` narrows its choices."""
    factory, _ = _registry[name]
    return with_search_url(name, str(context_key), factory(person, str(context_key)))


def with_search_url(name: str, context_key: str, picker: Picker) -> Picker:
    """Set the picker's search URL and return the picker. Use directly when a page has already loaded the choices."""
    picker.search_url = f"{reverse('web:picker', args=[name])}?{urlencode({'of': context_key, 'q': ''})}"
    return picker


def get_authorised_picker(name: str, person: Person, context_key: str) -> Picker:
    """Return a picker for a search request from the browser. Raises NotFoundError or ForbiddenError."""
    if name not in _registry:
        raise NotFoundError("Not found.")
    _, permission_check = _registry[name]
    permission_check(person).raise_if_denied()
    return get_picker(name, person, context_key)
