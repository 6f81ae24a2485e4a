"""Helpers shared by `adapters/test_command.py` and related tests."""

import hashlib
import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    ConnectionConfig,
    Provider,
)
from tests.adapters.conftest import CANARY

KEY = "a-key-of-forty-letters-and-more-than-that"
DATABASE_URL = f"postgresql://shop:{CANARY.replace('/', '-')}@db.example/shop"
Allow = Callable[..., None]


@pytest.fixture
def allow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Allow:
    """Return allow(name, python_source, **options), which writes a script and adds it to the allowlist."""
    commands: dict[str, dict[str, Any]] = {}
    path = tmp_path / "commands.toml"

    def add(name: str, source: str = "", **options: Any) -> None:
        program = tmp_path / name
        program.write_text(f"#!{sys.executable} -I\n{source}\n")
        program.chmod(0o755)
        placeholders = dict.fromkeys(options.pop("placeholders", ()), "[a-z0-9_]+")
        commands[name] = {"argv": [str(program), *options.pop("args", [])], "arguments": placeholders, **options}
        path.write_text(render_toml({"shop": {**WORKSPACE_CONFIG, "directory": str(tmp_path)}}, commands))
        path.chmod(0o600)

    monkeypatch.setenv("COMMANDS_FILE", str(path))
    add("nothing")
    return add


WORKSPACE_CONFIG = {
    "key_sha256": hashlib.sha256(KEY.encode()).hexdigest(),
    "environment": ["DATABASE_URL"],
    "set": {"RAILS_ENV": "production"},
}


def render_toml(workspaces: dict[str, dict[str, Any]], commands: dict[str, dict[str, Any]]) -> str:
    """Render the commands file. JSON strings, lists and numbers are also valid TOML."""
    lines = []
    for workspace, config in workspaces.items():
        lines += [f"[{workspace}]", *(f"{k} = {json.dumps(v)}" for k, v in config.items() if not isinstance(v, dict))]
        for name, values in [(k, v) for k, v in config.items() if isinstance(v, dict)]:
            lines += [f"[{workspace}.{name}]", *(f"{k} = {json.dumps(v)}" for k, v in values.items())]
        for name, values in commands.items():
            options = {k: v for k, v in values.items() if k != "arguments"}
            lines += [f"[{workspace}.commands.{name}]", *(f"{k} = {json.dumps(v)}" for k, v in options.items())]
            placeholders = values.get("arguments", {})
            lines += [
                f"[{workspace}.commands.{name}.arguments]",
                *(f"{k} = {json.dumps(v)}" for k, v in placeholders.items()),
            ]
    return "\n".join(lines)


@pytest.fixture
def access() -> ConnectionConfig:
    """Connection config for the `shop` section of the commands file."""
    return ConnectionConfig("", {"place": "shop"}, {"key": KEY, "environment": {"DATABASE_URL": DATABASE_URL}})


@pytest.fixture
def runner() -> Provider:
    """The adapter."""
    return get_provider("command")


def command_call(name: str, **arguments: str) -> ActionCall:
    """Build the call that runs an allowlisted command."""
    return ActionCall("run", {"command": name, **({"arguments": arguments} if arguments else {})})
