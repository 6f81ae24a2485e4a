"""When a status job parses a project again. `docker/test_target.py` covers the Engine's socket."""

import pytest

from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.support.compose_layouts import BAD, GOOD, SELECTIONS, TAG, Supply, Team
from tests.runners.support.fake_engine import find_compose

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")


@pytest.fixture
def team(tmp_path):
    team = Team(tmp_path, SELECTIONS["plain"], Supply(TAG, "TAG=<version>\n"))
    team.engine.endpoint = f"unix://{tmp_path}/missing.sock"
    team.ship(GOOD)
    team.ship(BAD)
    team.engine.commands.clear()
    return team


def test_crash_is_read_through_the_cli_without_parsing_if_the_socket_fails(team):
    team.engine.containers["web"]["State"]["Status"] = "restarting"
    assert team.run_job("status").data["processes"] == [{"name": "web-1", "restarts": 0, "is_crashing": True}]
    assert team.engine.commands == ["ps", "container", "images"]


def test_new_containers_are_parsed_again(team):
    team.deploy()
    team.run_job("status")
    assert "compose" in team.engine.commands


def test_edit_without_a_deployment_is_reported(team):
    team.release(GOOD)
    assert f"already names {GOOD}," in team.run_job("status").data["detail"]


def test_invalid_file_is_reported_at_every_poll(team):
    (team.engine.directory / "compose.override.yaml").write_text("services: [")
    for _ in range(2):
        with pytest.raises(JobRejectedError, match="docker compose config"):
            team.run_job("status")


def test_result_is_not_cached_if_a_file_appears_during_the_job(team, monkeypatch):
    override, run = team.engine.directory / "compose.override.yaml", team.engine.run

    def add_override_and_run(*args, **kwargs):
        override.write_text(f"services: {{web: {{image: 'acme/web:{GOOD}'}}}}")
        return run(*args, **kwargs)

    expected_detail = team.run_job("status").data["detail"]
    team.deploy()
    with monkeypatch.context() as patch:
        patch.setattr(team.engine, "run", add_override_and_run)
        assert team.run_job("status").data["detail"] != expected_detail
    override.unlink()

    assert team.run_job("status").data["detail"] == expected_detail


def test_rollback_does_not_use_the_cache(team):
    for config in team.target.status_cache.entry.configs.values():
        config.services.clear()
    assert team.run_job("preflight", release=GOOD).data["refusals"] == []
    assert team.run_job("rollback", release=GOOD).exit_code == 0
    assert team.engine.get_version("web") == GOOD
