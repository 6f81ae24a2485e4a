"""Keeps provider plugins working that were written against version 0.1.0, before `rollback_portal.sdk` existed.

The old modules, such as `apps.providers.base`, no longer exist as files. An import hook builds each one on demand from
the tables in `aliases`. The project's own code must not use the old names. Members that were renamed later are in
`rollback_portal.sdk.compat`.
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

from apps.providers.compat.aliases import CAPABILITY_METHODS, KEYWORDS, MEMBERS, MODULES, NAMES

LEGACY_PACKAGES = ("apps.providers.kinds", "apps.providers.places")


class LegacyModuleImporter(MetaPathFinder, Loader):
    """Serves each legacy module as a copy of its successor's namespace, plus the old names."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return ModuleSpec(fullname, self, is_package=fullname in LEGACY_PACKAGES) if fullname in MODULES else None

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ in LEGACY_PACKAGES:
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
            if isinstance(original, classmethod | staticmethod):
                setattr(owner, method, type(original)(_accept_old_keywords(original.__func__, keywords)))
            else:
                setattr(owner, method, _accept_old_keywords(original, keywords))
    for target, members in MEMBERS.items():
        owner = resolve_name(target)
        for old, new in members.items():
            setattr(owner, old, _build_member_alias(owner, old, new))
        _honour_old_overrides(owner, members | CAPABILITY_METHODS if owner.__name__ == "Provider" else members)


def _build_member_alias(owner: type, old: str, new: str) -> object:
    member = inspect.getattr_static(owner, new, None)
    if isinstance(member, classmethod | staticmethod):
        return member
    if not inspect.isfunction(member) or new in getattr(owner, "__dataclass_fields__", ()):
        return property(attrgetter(new))

    @functools.wraps(member)
    def forward(self: object, *args: object, **kwargs: object) -> object:
        # Dispatch to the portal's own subclasses, but skip a plugin's override: that is the caller, through super().
        overrides = (vars(cls)[new] for cls in type(self).__mro__ if new in vars(cls) and old not in vars(cls))
        return next(overrides, member)(self, *args, **kwargs)

    return forward


def _honour_old_overrides(owner: Any, members: Mapping[str, str]) -> None:
    """Make a method that a subclass defines under its old name available under the new name, which the portal calls."""

    own_hook = vars(owner).get("__init_subclass__")

    def init_subclass(cls: type, **kwargs: object) -> None:
        for old, new in members.items():
            if old in vars(cls) and new not in vars(cls):
                setattr(cls, new, vars(cls)[old])
        if own_hook:
            own_hook.__func__(cls, **kwargs)
        else:
            super(owner, cls).__init_subclass__(**kwargs)

    owner.__init_subclass__ = classmethod(init_subclass)


def _accept_old_keywords(function: Callable[..., object], keywords: Mapping[str, str]) -> Callable[..., object]:
    """Wrap `function` so that it accepts the old keyword names as well, and reports them in its signature."""
    # Imported on demand: the simulators load this package, and must not load the SDK and its dependencies.
    sdk_compat = import_module("rollback_portal.sdk.compat")
    wrapper = sdk_compat.accept_old_keywords(function, keywords)
    old_names = {new: old for old, new in keywords.items()}
    signature = inspect.signature(function)
    parameters = [parameter.replace(name=old_names.get(name, name)) for name, parameter in signature.parameters.items()]
    vars(wrapper)["__signature__"] = signature.replace(parameters=parameters)
    return wrapper
