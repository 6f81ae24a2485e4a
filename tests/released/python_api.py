"""Describes the provider plugin API (docs/architecture/writing-a-provider.md), and checks a released description.

The check imports each name, so a definition may move or be renamed as long as an alias or a re-export remains.
"""

from __future__ import annotations

import ast
import enum
import inspect
import json
import pkgutil
import sys
from collections.abc import Iterator
from importlib import import_module
from inspect import Parameter
from pathlib import Path
from types import ModuleType
from typing import Any

import django

from rollback_portal import sdk

PROCESS_ENTRY_POINTS = (
    "rollback_portal.asgi:application",
    "rollback_portal.celery:app",
    "rollback_portal.settings:INSTALLED_APPS",
)
POSITIONAL = ("POSITIONAL_ONLY", "POSITIONAL_OR_KEYWORD")
VARIADIC = ("VAR_POSITIONAL", "VAR_KEYWORD")


def describe_python_api() -> dict[str, dict[str, Any]]:
    """Return a description of every public name, keyed by `module:name`."""
    api: dict[str, dict[str, Any]] = {name: {} for name in PROCESS_ENTRY_POINTS}
    submodules = [import_module(module.name) for module in pkgutil.walk_packages(sdk.__path__, f"{sdk.__name__}.")]
    for module in (sdk, *submodules):
        api |= {f"{module.__name__}:{name}": describe_object(getattr(module, name)) for name in _public_names(module)}
    return api


def _public_names(module: ModuleType) -> set[str]:
    """Return the names in the module's `__all__`, and those without an underscore that its own source defines."""
    names = set(getattr(module, "__all__", ()))
    for statement in ast.parse(Path(module.__file__).read_text()).body:
        if isinstance(statement, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            names.add(statement.name)
        elif isinstance(statement, ast.Assign | ast.AnnAssign):
            targets = statement.targets if isinstance(statement, ast.Assign) else [statement.target]
            nodes = [node for target in targets for node in ast.walk(target)]  # a target can be a tuple
            names |= {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    return {name for name in names if not name.startswith("_") and name != "logger"}


def describe_object(value: Any) -> dict[str, Any]:
    """Return the parameters of a function, and the parameters, members and abstract methods of a class."""
    if inspect.isfunction(value):
        return {"parameters": _describe_parameters(value)}
    if not inspect.isclass(value):
        return {}
    own_classes = [cls for cls in value.__mro__ if cls.__module__.split(".")[0] == value.__module__.split(".")[0]]
    names = {name for cls in own_classes for name in _declared_names(cls) if not name.startswith("_")}
    methods = {name for name in names if inspect.isroutine(getattr(value, name, None))}
    description = {
        "members": {name: describe_object(_member(value, name)) if name in methods else {} for name in names},
        "abstract": sorted(getattr(value, "__abstractmethods__", ())),
    }
    inherits_builtin_constructor = issubclass(value, BaseException) and not inspect.isfunction(value.__init__)
    if not (issubclass(value, enum.Enum) or getattr(value, "_is_protocol", False) or inherits_builtin_constructor):
        description["parameters"] = _describe_parameters(value)
    return description


def _declared_names(cls: type) -> set[str]:
    """Return a class's own attributes, including fields that are annotated but have no default."""
    return {*vars(cls), *inspect.get_annotations(cls)}


def _member(cls: type, name: str) -> Any:
    member = getattr(cls, name, None)
    return getattr(member, "__func__", member)  # unwraps class methods


def _describe_parameters(function: Any) -> list[tuple[str, str, bool]]:
    """Return the name, the kind and whether it is required for each parameter."""
    return [
        (name, parameter.kind.name, parameter.default is Parameter.empty and parameter.kind.name not in VARIADIC)
        for name, parameter in inspect.signature(function).parameters.items()
        if name not in ("self", "cls")
    ]


def check_python_api(released_api: dict[str, dict[str, Any]]) -> Iterator[str]:
    """Import every released name and yield the changes that would break a provider package."""
    for name, description in released_api.items():
        try:
            value = pkgutil.resolve_name(name)
        except (ImportError, AttributeError) as error:
            yield f"{name} cannot be imported ({error})"
        else:
            yield from check_object(name, description, value)


def check_object(name: str, description: dict[str, Any], value: Any) -> Iterator[str]:
    """Yield the ways in which `value` is incompatible with its released description."""
    if "members" in description:
        if not inspect.isclass(value):
            yield f"{name} is no longer a class"
            return
        current_members = {member for cls in value.__mro__ for member in _declared_names(cls)}
        for member, member_description in description["members"].items():
            if member in current_members:
                yield from check_object(f"{name}.{member}", member_description, _member(value, member))
            else:
                yield f"{name}.{member} was removed"
        new_abstract_methods = set(getattr(value, "__abstractmethods__", ())) - set(description["abstract"])
        yield from (f"{name}.{method} is now abstract" for method in sorted(new_abstract_methods))
        if getattr(value, "_is_protocol", False):  # an adapter that lacks one member loses the whole capability
            new_members = set(describe_object(value)["members"]) - set(description["members"])
            yield from (f"{name} now requires {member}" for member in sorted(new_members))
    if "parameters" in description:
        if callable(value):
            yield from _check_parameters(name, description["parameters"], _describe_parameters(value))
        else:
            yield f"{name} is no longer callable"


def _check_parameters(function: str, old: list[Any], new: list[Any]) -> Iterator[str]:
    """Yield the breaking changes between two lists of (name, kind, is required) parameters."""
    new_kinds = {name: kind for name, kind, _ in new}
    old_positional, new_positional = ([name for name, kind, _ in side if kind in POSITIONAL] for side in (old, new))
    for name, kind, _ in old:
        if kind in VARIADIC:
            is_accepted = kind in new_kinds.values()
        elif kind == "POSITIONAL_ONLY":
            is_accepted = old_positional.index(name) < len(new_positional)
        else:
            is_accepted = new_kinds.get(name) in ("POSITIONAL_OR_KEYWORD", "KEYWORD_ONLY")
        if not is_accepted:
            yield f"{function} no longer accepts {name}"
        # The slice holds the new parameter at the old position, or nothing if there are now fewer.
        elif kind == "POSITIONAL_OR_KEYWORD" and name not in new_positional[old_positional.index(name) :][:1]:
            yield f"{function} no longer accepts {name} at position {old_positional.index(name) + 1}"
    old_required = {name for name, _, is_required in old if is_required}
    for name, kind, is_required in new:
        is_renamed_positional = kind == "POSITIONAL_ONLY" and new_positional.index(name) < len(old_positional)
        if is_required and name not in old_required and not is_renamed_positional:
            yield f"{function} now requires {name}"


if __name__ == "__main__":
    django.setup()
    descriptions = [json.loads(Path(path).read_text()) for path in sys.argv[1:]]
    json.dump([change for description in descriptions for change in check_python_api(description)], sys.stdout)
