"""Deprecated commands and environment variables behave like their replacements and are marked deprecated."""

from __future__ import annotations

from typing import Any

import pytest
from django.core.management import get_commands, load_command_class

from apps.portal.database import retention
from rollback_portal import environment


def create_parser(name: str) -> Any:
    return load_command_class(get_commands()[name], name).create_parser("bin/portal", name)


@pytest.mark.parametrize(
    ("command", "arguments", "old", "new"),
    [
        ("prepare", "{}", "--alone", "--single-node"),
        ("restore", "backup.tar {}", "--aside", "--dry-run"),
        ("unfreeze", "--user a@example.com --reason Fixed {} b@example.com", "--second", "--approver"),
        ("faults", "{} logs", "--keep", "--output-dir"),
        ("person", "{} a@example.com b@example.com --organisation acme", "apart", "mark-distinct"),
    ],
)
def test_deprecated_argument_parses_like_its_replacement(command: str, arguments: str, old: str, new: str) -> None:
    parser = create_parser(command)
    old_options, new_options = (vars(parser.parse_args(arguments.format(name).split())) for name in (old, new))
    assert old_options | {"deed": None} == new_options | {"deed": None}  # the name of the subcommand
    assert f"deprecated; use {new}" in " ".join(parser.format_help().split())


def test_reseal_is_a_deprecated_name_of_reencrypt() -> None:
    old, new = (type(load_command_class("apps.providers", name)) for name in ("reseal", "reencrypt"))
    assert old.handle is new.handle
    assert "Deprecated" in create_parser("reseal").format_help()


@pytest.mark.parametrize(("new", "old"), environment.DEPRECATED_NAMES.items())
def test_deprecated_variable_is_the_fallback(monkeypatch: pytest.MonkeyPatch, new: str, old: str) -> None:
    monkeypatch.setenv(old, "old")
    monkeypatch.setenv(new, "")
    assert environment.get_str(new) == "old"
    monkeypatch.setenv(new, "new")
    assert environment.get_str(new) == "new"


@pytest.mark.parametrize(("old", "new"), retention.DEPRECATED_RULE_NAMES.items())
def test_deprecated_retention_rule_name_is_accepted(settings: Any, old: str, new: str) -> None:
    settings.RETENTION_DAYS = [f"{old}=99"]
    assert retention.get_retention_days()[new] == 99
