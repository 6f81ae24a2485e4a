"""What `bin/portal` does before it opens an instance."""

import subprocess
from pathlib import Path

import pytest

from rollback_portal.distribution import VERSION
from rollback_portal.instance.commands import management_commands, portal
from rollback_portal.instance.data_dir import ROOT


def run(env: dict[str, str], *arguments: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([ROOT / "bin" / "portal", *arguments], env=env, capture_output=True, text=True)


def test_a_mistyped_folder_is_told_and_not_made(data: Path, plain_environment: dict[str, str]) -> None:
    answer = run(plain_environment, "doctor", "--data-dir", str(data))
    assert answer.returncode == 1
    assert f"there is no instance in {data}, and none was made" in answer.stderr
    assert not data.exists()


def test_a_mistyped_command_starts_nothing(data: Path, plain_environment: dict[str, str]) -> None:
    answer = run(plain_environment, "incident", "--data-dir", str(data))
    assert answer.stderr == "bin/portal: there is no command “incident”. Did you mean incidents?\n"
    assert management_commands.is_there("dbshell")
    assert management_commands.is_there("retire-demo")


def test_the_version_is_the_products(plain_environment: dict[str, str]) -> None:
    assert run(plain_environment, "--version").stdout == f"Rollback Portal {VERSION}\n"


@pytest.mark.parametrize(("words", "asks"), [
    ("", True), ("help", True), ("--help", True), ("token create --help", True),
    ("doctor", False), ("dbshell -- --help", False),
])  # fmt: skip
def test_an_explanation_needs_no_instance(words: str, asks: bool) -> None:
    assert portal._asks_for_help(words.split()) is asks
