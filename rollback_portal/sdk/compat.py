"""Keeps plugins working that use the earlier names of SDK members. The project's own code must not use them.

This is part of the SDK, unlike `apps.providers.compat`, because a plugin's unit tests import nothing else.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any, TypeVar, cast

T = TypeVar("T", bound=Callable[..., object])
Converter = Callable[[Any], object]

# Methods of `Provider` and of the capability protocols: old name to new name.
METHODS = {
    "airlock": "preview_data_loss",
    "check": "check_connection",
    "check_problems": "validate_check",
    "declared_check": "get_check",
    "examine": "run_check",
    "places": "discover_resources",
    "problems": "validate_action",
    "questions": "list_queries",
    "settle": "resolve_parameters",
    "standing": "fetch_issue_status",
    "standings_told": "parse_issue_statuses",
}

# Methods whose replacement returns another type, by class: old name to new name. The class calls `alias_method`.
CONVERTED_METHODS = {"PostOnlyChat": {"fetch_destination_name": "fetch_destination"}}

# Dataclass or function: old field or parameter to new one.
KEYWORDS = {
    "Action": {"gives_up_seconds": "timeout_seconds"},
    "CheckResult": {"holds": "passed"},
    "Observation": {"seen": "state"},
    "Verification": {"proof": "status"},
    "always_returns_check_result": {"examine": "run_check"},
}


def keep_old_names(target: T) -> T:
    """Decorate a provider class, a protocol, a dataclass or a function so that its old names still work."""
    keywords = KEYWORDS.get(target.__name__, {})  # maps old parameter or field names to new ones
    if not inspect.isclass(target):
        return cast(T, accept_old_keywords(target, keywords))
    if dataclasses.is_dataclass(target):
        _alias_fields(target, keywords)
    else:
        alias_methods(target)
    return target


def alias_methods(cls: type) -> None:
    """Give each renamed method of `Provider` and the protocols both names."""
    for old, new in METHODS.items():
        alias_method(cls, old, new)


def alias_method(
    cls: type, old: str, new: str, *, to_old: Converter | None = None, to_new: Converter | None = None
) -> None:
    """Give a renamed method both names, so that an override, a call and `super()` can each use either.

    The nearest definition in the MRO wins, which may be in a mixin. A class that defines both names keeps both.
    If the two return different types, `to_old` and `to_new` convert the result.
    """
    defining_classes = [base for base in cls.__mro__ if old in vars(base) or new in vars(base)]
    if not defining_classes:
        return
    nearest_definitions = vars(defining_classes[0])
    defines_only_old_name = new not in nearest_definitions
    defines_only_new_name = old not in nearest_definitions
    if defines_only_old_name:
        setattr(cls, new, _convert_result(nearest_definitions[old], to_new))
    elif defines_only_new_name:
        setattr(cls, old, _convert_result(nearest_definitions[new], to_old))


def _convert_result(method: Any, convert: Converter | None) -> object:
    if convert is None:
        return method

    def wrapper(self: object, *args: object, **kwargs: object) -> object:
        bound_method = method.__get__(self, type(self))  # also binds a static method or a class method
        return convert(bound_method(*args, **kwargs))

    return wrapper


def accept_old_keywords(function: Callable[..., object], keywords: Mapping[str, str]) -> Callable[..., object]:
    """Wrap `function` so that it accepts the old keyword names as well."""

    @functools.wraps(function)
    def wrapper(*args: object, **kwargs: object) -> object:
        # If both names are passed, the old one wins: dataclasses.replace() adds every field under its new name.
        for old_name, new_name in keywords.items():
            if old_name in kwargs:
                kwargs[new_name] = kwargs.pop(old_name)
        return function(*args, **kwargs)

    return wrapper


def _alias_fields(cls: Any, fields: Mapping[str, str]) -> None:
    cls.__init__ = accept_old_keywords(cls.__init__, fields)
    for old, new in fields.items():
        setattr(cls, old, property(attrgetter(new)))
