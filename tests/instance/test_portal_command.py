"""What `bin/portal` does before it opens an instance."""

import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.client.command_line import COMMANDS
from rollback_portal.client.exit_codes import EXIT_USAGE
from rollback_portal.distribution import VERSION
from rollback_portal.instance.commands import management_commands, portal
from tests.instance.support.portal import run_portal


def test_unknown_data_directory_is_reported_and_not_created(data_dir: Path, clean_env: dict[str, str]) -> None:
    result = run_portal(clean_env, "doctor", "--data-dir", str(data_dir))
    assert result.returncode == 1
    assert f"no installation found in {data_dir}" in result.stderr
    assert not data_dir.exists()


def test_unknown_command_suggests_closest_match(data_dir: Path, clean_env: dict[str, str]) -> None:
    result = run_portal(clean_env, "incident", "--data-dir", str(data_dir))
    assert result.stderr == "bin/portal: unknown command “incident”. Did you mean incidents?\n"
    assert management_commands.exists("dbshell")
    assert management_commands.exists("retire-demo")


def test_version_flag_prints_product_version(clean_env: dict[str, str]) -> None:
    assert run_portal(clean_env, "--version").stdout == f"Rollback Portal {VERSION}\n"


@pytest.mark.parametrize(("command_line", "is_help"), [
    ("", True), ("help", True), ("--help", True), ("token create --help", True),
    ("doctor", False), ("dbshell -- --help", False),
])  # fmt: skip
def test_help_requests_are_recognised(command_line: str, is_help: bool) -> None:
    assert portal._is_help_request(command_line.split()) is is_help


def test_cli_resolves_relative_paths_in_the_callers_directory(
    clean_env: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # unlike the checkout, it has no playbooks folder
    env = clean_env | {"PORTAL_URL": "http://127.0.0.1:1", "PORTAL_TOKEN": "rb_unused"}
    assert run_portal(env, "playbook", "push").returncode == EXIT_USAGE


def test_launcher_imports_neither_the_client_nor_the_runner(clean_env: dict[str, str]) -> None:
    script = f"import sys, {portal.__name__}; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", script], env=clean_env, text=True).split()
    assert {"rollback_portal.client", "rollback_portal.runner", "django"}.isdisjoint(modules)


def test_no_management_command_hides_a_remote_command() -> None:
    assert [name for name in COMMANDS if management_commands.exists(name)] == []
