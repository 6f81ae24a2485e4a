"""Describes this version's commands, routes, settings, stored names and migrations.

`python -m tests.released.snapshot DIRECTORY` writes the descriptions for a release (see README.md).
"""

from __future__ import annotations

import argparse
import hashlib
import itertools
import json
import re
import runpy
import sys
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest import mock

import django
from django.apps import apps
from django.core.management import get_commands, load_command_class
from django.urls import get_resolver

from tests.released.python_api import describe_python_api

ROOT = Path(__file__).resolve().parents[2]


def describe_commands() -> dict[str, dict[str, Any]]:
    """Return the arguments of every command and subcommand.

    Nothing is filtered out. Django's own commands are reachable through `bin/portal`, and the options that Django adds
    vary by command: `--skip-checks` exists only while `requires_system_checks` is set.
    """
    commands: dict[str, dict[str, Any]] = {}
    for name, parser in _standalone_parsers().items():
        commands |= describe_parser(name, parser)
    for name, app in get_commands().items():
        parser = load_command_class(app, name).create_parser("bin/portal", name)
        commands |= describe_parser(f"bin/portal {name}", parser)
    return commands


def _standalone_parsers() -> dict[str, argparse.ArgumentParser]:
    """Return the parsers of the commands that are not Django management commands."""
    from rollback_portal.client import command_line
    from rollback_portal.instance.commands import options
    from rollback_portal.simulators.__main__ import main as simulators_main

    return {
        "bin/demo": capture_parser(lambda: options.parse("demo", [])),
        "bin/up": capture_parser(lambda: options.parse("up", [])),
        "bin/portal": capture_parser(lambda: command_line.main([])),
        "bin/portal simulators": capture_parser(lambda: simulators_main([])),
        "bin/verify-audit-log": capture_parser(runpy.run_path(str(ROOT / "bin" / "verify-audit-log"))["main"]),
    }


def capture_parser(entry_point: Callable[[], object]) -> argparse.ArgumentParser:
    """Run an entry point until it parses its arguments, and return its parser."""
    with mock.patch.object(argparse.ArgumentParser, "parse_args", autospec=True, side_effect=SystemExit) as parse_args:
        try:
            entry_point()
        except SystemExit:
            return parse_args.call_args.args[0]
    raise AssertionError(f"{entry_point} did not parse its arguments")


def describe_parser(command: str, parser: argparse.ArgumentParser) -> dict[str, dict[str, Any]]:
    """Return the arguments of a command and its subcommands. Positional arguments are keyed by position."""
    commands: dict[str, dict[str, Any]] = {command: {}}
    positions = itertools.count(1)
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for subcommand, subparser in action.choices.items():
                commands |= describe_parser(f"{command} {subcommand}", subparser)
            continue
        argument: dict[str, Any] = {"nargs": 1 if action.nargs is None else action.nargs}
        if action.choices and action.dest != "database":  # database aliases depend on the environment
            argument["choices"] = sorted(map(str, action.choices))
        if action.required and action.nargs not in ("*", argparse.REMAINDER):  # the flag varies by Python version
            argument["required"] = True
        commands[command] |= dict.fromkeys(action.option_strings or [f"argument {next(positions)}"], argument)
    return commands


def describe_routes() -> list[str]:
    """Return every named URL pattern with its name. Path parameter names are internal and are left out."""
    routes = {(_strip_parameters(route), name) for route, name in _walk_urls(get_resolver())}
    return sorted(f"{route} {name}" for route, name in routes)


def _strip_parameters(route: str) -> str:
    """Replace Django (`<int:pk>`) and OpenAPI (`{id}`) path parameters with `<>`."""
    return re.sub(r"<[^>]*>|{\w+}", "<>", route)


def _walk_urls(resolver: Any, prefix: str = "/", namespace: str = "") -> Iterator[tuple[str, str]]:
    """Yield (route, namespaced name) for the URL patterns under `resolver`, recursively."""
    for pattern in resolver.url_patterns:
        route = prefix + str(pattern.pattern)
        if hasattr(pattern, "url_patterns"):
            yield from _walk_urls(pattern, route, ":".join(filter(None, (namespace, pattern.namespace))))
        elif name := ":".join(filter(None, (namespace, pattern.name))):
            yield route, name


def describe_settings() -> list[str]:
    """Return the environment variables that docs/reference/settings.md documents."""
    page = (ROOT / "docs" / "reference" / "settings.md").read_text()
    section = page.split("\n## Environment variables\n")[1].split("\n## ")[0]
    first_cells = [row.split("|")[1] for row in section.splitlines() if row.startswith("| `")]
    return sorted({name for cell in first_cells for name in re.findall(r"`([A-Z][A-Z0-9_]+)`", cell)})


def describe_stored_names() -> dict[str, list[str]]:
    """Return the names that look internal but are stored in the database or in queued broker messages."""
    from apps.approvals.requests.handlers import DECISION_HANDLERS
    from apps.timeline.audit_log import get_subject_kind
    from apps.timeline.consumers import HANDLERS
    from apps.timeline.event_kinds import EVENT_KINDS
    from rollback_portal.celery import app as celery_app

    for path in ROOT.glob("apps/*/events.py"):
        import_module(f"apps.{path.parent.name}.events")
    # Not `import_default_modules()`, which also runs Django's system checks.
    celery_app.autodiscover_tasks([config.name for config in apps.get_app_configs()], force=True)
    models = [model for model in apps.get_models(include_auto_created=True) if _is_project_app(model._meta.app_config)]
    return {
        "approval_request_kinds": sorted(DECISION_HANDLERS),
        "celery_tasks": sorted(name for name in celery_app.tasks if not name.startswith("celery.")),
        "event_handlers": sorted(HANDLERS),
        "event_kinds": sorted(EVENT_KINDS),
        # Events and approval requests store the subject kind. Pairing it with the table also detects swapped names.
        "subject_kinds": sorted(
            f"{get_subject_kind(model)} ({model._meta.db_table})" for model in models if not model._meta.auto_created
        ),
        "tables": sorted({model._meta.db_table for model in models}),
    }


def _is_project_app(config: Any) -> bool:
    return config.name.split(".")[0] in ("apps", "rollback_portal")


def _hash_migration(path: Path) -> str:
    """Hash a migration together with the SQL files that have its number."""
    files = [path, *sorted(path.parent.glob(f"sql/{path.name[:4]}_*.sql"))]
    return hashlib.sha256("".join(file.read_text() for file in files).encode()).hexdigest()[:16]


def describe_migrations() -> dict[str, str]:
    """Return a checksum of each migration file, keyed by app label and migration name."""
    return {
        f"{config.label}.{path.stem}": _hash_migration(path)
        for config in filter(_is_project_app, apps.get_app_configs())
        for path in Path(config.path).glob("migrations/[0-9]*.py")
    }


def write_json(path: Path, content: dict[str, Any] | list[str]) -> None:
    """Write one entry per line, which keeps the file short and easy to search."""
    if isinstance(content, dict):
        lines = [f" {json.dumps(key)}: {json.dumps(content[key], sort_keys=True)}" for key in sorted(content)]
        path.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    else:
        path.write_text(json.dumps(content, indent=1) + "\n")


def main(directory: Path) -> None:
    """Write all descriptions into a snapshot directory."""
    django.setup()
    write_json(directory / "commands.json", describe_commands())
    write_json(directory / "routes.json", describe_routes())
    write_json(directory / "settings.json", describe_settings())
    write_json(directory / "stored-names.json", describe_stored_names())
    write_json(directory / "migrations.json", describe_migrations())
    write_json(directory / "python-api.json", describe_python_api())


if __name__ == "__main__":
    main(Path(sys.argv[1]))
