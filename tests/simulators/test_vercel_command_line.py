"""The official Vercel CLI (npm package `vercel`) works against the simulator."""

import subprocess
from pathlib import Path

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators import vercel_command_line
from tests.simulators.accounts import LIVE, OLDER, PREVIOUS, VERCEL_TOKEN, Vercel, visit_site
from tests.simulators.vercel_command_line import CommandResult

pytestmark = pytest.mark.slow


class VercelCli:
    """Runs `vercel …` against the simulator's dedicated port."""

    def __init__(self, simulators: Simulators, home: Path) -> None:
        self._command_line = vercel_command_line.ensure_installed(home)
        self._api = simulators.get_root_url("vercel")

    def __call__(self, *arguments: str) -> CommandResult:
        return self._command_line.run(*arguments, api=self._api, token=VERCEL_TOKEN)


@pytest.fixture
def cli(simulators: Simulators, tmp_path: Path) -> VercelCli:
    simulators.update_settings("vercel", propagation_seconds=0.6, edge_delay_seconds=0)
    return VercelCli(simulators, tmp_path)


def test_rollback_waits_for_all_aliases_and_promote_rolls_forward(cli: VercelCli, simulators: Simulators) -> None:
    result = cli("rollback", PREVIOUS, "--yes")
    assert result.code == 0, result.output
    assert f"portal was rolled back to portal-4hc9nwbk.vercel.example ({PREVIOUS})" in result.output
    assert visit_site(simulators, "/api/health").json()["version"] == "v2.30.4"
    assert [effect["kind"] for effect in simulators.effects("vercel")] == ["rollback"]
    status = cli("rollback", "status", "portal", "--yes")
    assert (status.code, "portal was rolled back to" in status.output) == (0, True), status.output
    promote_result = cli("promote", LIVE, "--yes")
    assert (promote_result.code, "portal was promoted to" in promote_result.output) == (0, True), promote_result.output
    assert Vercel(simulators).list_live_deployments() == [LIVE] * 3


def test_cli_prints_simulator_error_message(cli: VercelCli) -> None:
    result = cli("rollback", LIVE, "--yes")
    assert (result.code, "already the current production deployment" in result.output) == (1, True), result.output


def test_skipped_job_exits_zero(cli: VercelCli, simulators: Simulators) -> None:
    simulators.update_settings("vercel", repeat="skipped")
    result = cli("rollback", LIVE, "--yes")
    assert (result.code, "Rollback was skipped" in result.output) == (0, True), result.output


def test_failed_alias_is_named(cli: VercelCli, simulators: Simulators) -> None:
    simulators.update_settings("vercel", failing_aliases=["share.motion-mavericks.example"])
    result = cli("rollback", PREVIOUS, "--yes")
    assert (result.code, "share.motion-mavericks.example" in result.output) == (1, True), result.output


def test_connection_reset_after_effect_makes_cli_retry_and_fail(cli: VercelCli, simulators: Simulators) -> None:
    simulators.inject_fault("reset_after", slug="vercel", path="rollback")
    result = cli("rollback", PREVIOUS, "--yes")
    assert result.code == 1, result.output
    entries = simulators.journal("vercel")
    # The first request took effect but got no response; the CLI's retry then conflicted with it.
    assert [(entry["status"], len(entry["effects"])) for entry in entries] == [(None, 1), (409, 0)]


def test_alias_is_listed_and_set(cli: VercelCli, simulators: Simulators) -> None:
    assert "portal.motion-mavericks.example" in cli("alias", "ls").output
    result = cli("alias", "set", PREVIOUS, "api.motion-mavericks.example")
    assert result.code == 0, result.output
    # Of the three production aliases, only the API's has moved.
    assert Vercel(simulators).list_live_deployments() == [LIVE, LIVE, PREVIOUS]


@pytest.fixture
def linked_cli(cli: VercelCli, tmp_path: Path) -> VercelCli:
    """The CLI in a directory linked to the project, as after `vercel link`."""
    (tmp_path / ".vercel").mkdir()
    (tmp_path / ".vercel" / "project.json").write_text('{"projectId": "prj_portal", "orgId": "team_motion"}')
    return cli


def test_variables_are_listed_and_pulled(linked_cli: VercelCli, simulators: Simulators, tmp_path: Path) -> None:
    list_result = linked_cli("env", "ls", "production")
    assert (list_result.code, "SHARE_SIGNING_KEY_ID" in list_result.output) == (0, True), list_result.output
    assert "localhost" not in list_result.output
    pull_result = linked_cli("env", "pull", ".env.production", "--environment", "production", "--yes")
    assert pull_result.code == 0, pull_result.output
    text = (tmp_path / ".env.production").read_text()
    assert 'SHARE_SIGNING_KEY_ID="2"' in text
    assert "re_simulated" not in text, "sensitive values are never returned"


def test_variable_is_added_updated_and_removed(linked_cli: VercelCli, simulators: Simulators) -> None:
    def list_values() -> list[str]:
        envs = Vercel(simulators)("GET", "/v10/projects/prj_portal/env?decrypt=true").json()["envs"]
        return [variable["value"] for variable in envs if variable["key"] == "FEATURE_X"]

    add_result = linked_cli("env", "add", "FEATURE_X", "production", "--value", "on", "--yes", "--no-sensitive")
    assert add_result.code == 0, add_result.output
    update_result = linked_cli("env", "update", "FEATURE_X", "production", "--value", "off", "--yes")
    assert update_result.code == 0, update_result.output
    assert list_values() == ["off"]
    remove_result = linked_cli("env", "rm", "FEATURE_X", "production", "--yes")
    assert remove_result.code == 0, remove_result.output
    assert list_values() == []


def test_routing_rules_are_prepared_published_and_deleted(linked_cli: VercelCli, simulators: Simulators) -> None:
    rule = ("--src", "/(.*)", "--src-syntax", "regex", "--action", "redirect", "--dest", "/maintenance.html")
    add_result = linked_cli("routes", "add", "Down", *rule, "--status", "307", "--yes")
    assert add_result.code == 0, add_result.output
    assert visit_site(simulators, "/").status == 200, "a draft changes nothing"
    publish_result = linked_cli("routes", "publish", "--yes")
    assert publish_result.code == 0, publish_result.output
    assert visit_site(simulators, "/").status == 307
    assert linked_cli("routes", "delete", "Down", "--yes").code == 0
    assert linked_cli("routes", "publish", "--yes").code == 0
    assert visit_site(simulators, "/").status == 200


def test_domains_webhooks_and_remove_commands_work(linked_cli: VercelCli, simulators: Simulators) -> None:
    assert "motion-mavericks.example" in linked_cli("domains", "ls").output
    create_result = linked_cli("webhooks", "create", "https://portal.example/hook", "--event", "deployment.rollback")
    assert (create_result.code, "secret" in create_result.output) == (0, True), create_result.output
    remove_result = linked_cli("remove", OLDER, "--yes")
    assert remove_result.code == 0, remove_result.output
    assert Vercel(simulators).rollback(OLDER).status == 410


def test_redeploy_waits_until_new_build_is_live(cli: VercelCli, simulators: Simulators) -> None:
    simulators.update_settings("vercel", build_seconds=1)
    result = cli("redeploy", LIVE)
    assert result.code == 0, result.output
    (effect,) = simulators.effects("vercel")
    assert effect["source"] == LIVE
    assert Vercel(simulators).list_live_deployments() == [effect["deployment"]] * 3


def test_node_falls_back_to_conda_forge(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    node_dir = vercel_command_line.find_node()
    version = subprocess.run(
        ["npm", "--version"], env={"PATH": str(node_dir)}, capture_output=True, text=True, check=True
    )
    assert version.stdout.strip()
