"""Keeps provider plugins working that were written against version 0.1.0, before `rollback_portal.sdk` existed.

The old modules, such as `apps.providers.base`, no longer exist as files. An import hook builds each one on demand from
the tables in `aliases`. The project's own code must not use the old names.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from operator import attrgetter
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

from apps.providers.compat.aliases import KEYWORDS, MEMBERS, MODULES, NAMES

LEGACY_PACKAGE = "apps.providers.kinds"


class LegacyModuleImporter(MetaPathFinder, Loader):
    """Serves each legacy module as a copy of its successor's namespace, plus the old names."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return ModuleSpec(fullname, self, is_package=fullname == LEGACY_PACKAGE) if fullname in MODULES else None

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ == LEGACY_PACKAGE:
            return  # its only attributes are the legacy submodules, which the import system sets
        _patch_classes()
        successor = import_module(MODULES[module.__name__])
        namespace = {name: value for name, value in vars(successor).items() if not name.startswith("_")}
        for name, value in namespace.items():
            if keywords := KEYWORDS.get(f"{successor.__name__}:{name}"):
                namespace[name] = value if inspect.isclass(value) else _accept_old_keywords(value, keywords)
        vars(module).update(namespace, **{old: namespace[new] for old, new in NAMES.get(module.__name__, {}).items()})


def install() -> None:
    """Make the legacy modules importable. Nothing else changes until a plugin imports one of them."""
    sys.meta_path.append(LegacyModuleImporter())


@functools.cache
def _patch_classes() -> None:
    """Add the old keywords and member names to the SDK's classes.

    Instances cross between the portal and a plugin in both directions, so subclasses or proxies would not do.
    """
    for target, keywords in KEYWORDS.items():
        module_name, _, qualified_name = target.partition(":")
        class_name, _, method = qualified_name.partition(".")
        owner = getattr(import_module(module_name), class_name)
        if inspect.isclass(owner):
            method = method or "__init__"
            original = inspect.getattr_static(owner, method)
            wrapper = _accept_old_keywords(getattr(owner, method), keywords)
            setattr(owner, method, staticmethod(wrapper) if isinstance(original, staticmethod) else wrapper)
    for target, members in MEMBERS.items():
        owner = resolve_name(target)
        for old, new in members.items():
            member = inspect.getattr_static(owner, new, None)
            is_method = inspect.isfunction(member) and new not in getattr(owner, "__dataclass_fields__", ())
            setattr(owner, old, _forward_to(new, member) if is_method else property(attrgetter(new)))


def _forward_to(name: str, method: Callable[..., Any]) -> Callable[..., Any]:
    """Return a method that calls `name` on the instance, so that the portal's subclasses still override it."""

    @functools.wraps(method)
    def forward(self: object, *args: Any, **kwargs: Any) -> Any:
        return getattr(self, name)(*args, **kwargs)

    return forward


def _accept_old_keywords(function: Callable[..., Any], keywords: Mapping[str, str]) -> Callable[..., Any]:
    """Wrap `function` so that it accepts the old keyword names as well, and reports them in its signature."""

    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        # dataclasses.replace() passes every current field besides the caller's keywords, so an old name wins.
        renamed = {keywords[old]: kwargs.pop(old) for old in keywords.keys() & kwargs.keys()}
        return function(*args, **kwargs | renamed)

    old_names = {new: old for old, new in keywords.items()}
    signature = inspect.signature(function)
    parameters = [parameter.replace(name=old_names.get(name, name)) for name, parameter in signature.parameters.items()]
    vars(wrapper)["__signature__"] = signature.replace(parameters=parameters)
    return wrapper
