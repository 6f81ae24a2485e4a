"""Keeps provider plugins working that were written against version 0.1.0, before `rollback_portal.sdk` existed.

The old modules, such as `apps.providers.base`, no longer exist as files. An import hook builds each one on demand from
the tables in `aliases`. The project's own code must not use the old names. Members that were renamed later are in
`rollback_portal.sdk.compat`.

The same hook serves the built-in adapters and the simulators at the paths that they had until version 0.6.0.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from operator import attrgetter
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

from apps.providers.compat.aliases import CAPABILITY_METHODS, KEYWORDS, MEMBERS, MODULES, NAMES

LEGACY_PACKAGES = ("apps.providers.kinds", "apps.providers.places")
MOVED_PACKAGES = {
    "apps.providers.adapters": "rollback_portal.adapters",
    "apps.providers.simulation": "rollback_portal.simulators",
}


class MovedModuleImporter(MetaPathFinder, Loader):
    """Serves a module of a moved package as the same object under its old name."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        for old_package, new_package in MOVED_PACKAGES.items():
            if f"{fullname}.".startswith(f"{old_package}."):
                new_name = new_package + fullname.removeprefix(old_package)
                return ModuleSpec(fullname, self, loader_state=new_name) if find_spec(new_name) else None
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(getattr(module.__spec__, "loader_state", ""))


class LegacyModuleImporter(MetaPathFinder, Loader):
    """Serves each legacy module as a copy of its successor's namespace, plus the old names."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname not in MODULES:
            return None
        return ModuleSpec(fullname, self, is_package=fullname in LEGACY_PACKAGES)

    def exec_module(self, module: ModuleType) -> None:
        """Fill a legacy module with its successor's public members, under both their current and old names."""
        if module.__name__ in LEGACY_PACKAGES:
            return  # its only attributes are the legacy submodules, which the import system sets
        _patch_classes()
        successor = import_module(MODULES[module.__name__])
        namespace = {name: value for name, value in vars(successor).items() if not name.startswith("_")}
        for name, value in namespace.items():
            renamed_keywords = KEYWORDS.get(f"{successor.__name__}:{name}")
            if renamed_keywords and not inspect.isclass(value):  # _patch_classes() has handled the classes
                namespace[name] = _accept_old_keywords(value, renamed_keywords)
        vars(module).update(namespace)

        for old_name, new_name in NAMES.get(module.__name__, {}).items():
            setattr(module, old_name, namespace[new_name])


def install() -> None:
    """Make the legacy modules importable. Nothing else changes until a plugin imports one of them."""
    sys.meta_path.append(LegacyModuleImporter())
    sys.meta_path.insert(0, MovedModuleImporter())  # or the path finder would load a second copy of each submodule


@functools.cache
def _patch_classes() -> None:
    """Add the old keywords and member names to the SDK's classes.

    The classes are patched in place, because the portal and legacy plugins exchange instances in both directions.
    """
    for callable_path, renamed_keywords in KEYWORDS.items():
        _patch_method_keywords(callable_path, renamed_keywords)
    for class_path, renamed_members in MEMBERS.items():
        sdk_class = resolve_name(class_path)
        for old, new in renamed_members.items():
            setattr(sdk_class, old, _build_member_alias(sdk_class, old, new))
        overridable_members = dict(renamed_members)
        if sdk_class.__name__ == "Provider":  # plugins also define optional methods that Provider does not declare
            overridable_members.update(CAPABILITY_METHODS)
        _honour_old_overrides(sdk_class, overridable_members)


def _patch_method_keywords(target: str, keywords: Mapping[str, str]) -> None:
    """Make `module:Class.method`, or the constructor of `module:Class`, accept its old keyword names."""
    module_name, _, qualified_name = target.partition(":")
    class_name, _, method_name = qualified_name.partition(".")
    owner = getattr(import_module(module_name), class_name)
    if not inspect.isclass(owner):
        return  # plain functions are wrapped when their legacy module is built

    method_name = method_name or "__init__"
    original = inspect.getattr_static(owner, method_name)
    if isinstance(original, classmethod | staticmethod):
        decorator = type(original)
        wrapper = _accept_old_keywords(original.__func__, keywords)
        setattr(owner, method_name, decorator(wrapper))
    else:
        setattr(owner, method_name, _accept_old_keywords(original, keywords))


def _build_member_alias(owner: type, old: str, new: str) -> object:
    """Return an alias to install as `owner.<old>`, so that older plugins can still use a member renamed to `new`."""
    member = inspect.getattr_static(owner, new, None)
    if isinstance(member, classmethod | staticmethod):
        return member
    is_dataclass_field = new in getattr(owner, "__dataclass_fields__", ())
    if not inspect.isfunction(member) or is_dataclass_field:  # a field is data even if its default is a function
        return property(attrgetter(new))

    @functools.wraps(member)
    def forward(self: object, *args: object, **kwargs: object) -> object:
        # A plugin's override of the old name is also installed under the new name. If it calls `super().<old>()`, a
        # plain `self.<new>()` here would call it again forever. So find the nearest class with only the new name.
        for cls in type(self).__mro__:
            attributes = vars(cls)
            if new in attributes and old not in attributes:
                return attributes[new](self, *args, **kwargs)
        return member(self, *args, **kwargs)

    return forward


def _honour_old_overrides(owner: Any, members: Mapping[str, str]) -> None:
    """Make a method that a subclass defines under its old name available under the new name, which the portal calls."""

    original_hook = vars(owner).get("__init_subclass__")

    def init_subclass(cls: type, **kwargs: object) -> None:
        for old, new in members.items():
            if old in vars(cls) and new not in vars(cls):
                setattr(cls, new, vars(cls)[old])
        if original_hook:
            original_hook.__func__(cls, **kwargs)  # unwrap the classmethod to call it for the subclass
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
