"""After any Compose rollback, the team's usual deployment either deploys the fix, or they are told what blocks it."""

from __future__ import annotations

import itertools
import os
import random
import re
import subprocess
from dataclasses import replace

import pytest

from rollback_portal.runner.compose import files as compose_files
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.support.compose_layouts import BAD, FIX, GOOD, SELECTIONS, SUPPLIES, TAG, Supply, Team
from tests.runners.support.fake_engine import find_compose

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed."),
]

IS_FULL_MATRIX = os.environ.get("COMPOSE_MATRIX") == "full"
# Each supply once, and each selection at least once.
SAMPLE = list(zip(itertools.cycle(random.Random(0).sample(list(SELECTIONS), len(SELECTIONS))), SUPPLIES))


def roll_back(team: Team) -> dict:
    """Deploy the good and the bad release, roll back, and return the plan."""
    good = team.ship(GOOD)["current"]
    team.ship(BAD)
    plan = team.run_job("preflight", release=good).data
    assert plan["refusals"] == []
    assert team.run_job("rollback", release=good).exit_code == 0
    assert team.engine.get_version("web") == GOOD
    return plan


def lift(hold: dict) -> None:
    """Run the command that the runner gives for lifting the hold."""
    subprocess.run(re.search("“(.+)”", hold["reason"])[1], shell=True, check=True)


def check_next_deployment(team: Team) -> None:
    plan = roll_back(team)
    hold = team.run_job("status").data["hold"]
    assert bool(hold) == (plan["deploy_mode"] == "held") == team.supply.needs_hold
    assert not hold or hold["blocked_images"] == ""
    team.deploy(is_release=False)
    assert team.engine.get_version("web") == GOOD, "the bad release does not return unasked"

    status = team.ship(FIX)

    if hold:
        assert team.engine.get_version("web") == GOOD
        assert compose_files.HOLD_WARNING_VARIABLE in team.engine.stderr
        assert bool(status["hold"]["blocked_images"]) == team.supply.changes_files
        lift(status["hold"])
        team.deploy()
        status = team.run_job("status").data
    assert (team.engine.get_version("web"), status["hold"], status["problem"]) == (FIX, None, "")


@pytest.mark.parametrize(
    ("selection", "supply"), list(itertools.product(SELECTIONS, SUPPLIES)) if IS_FULL_MATRIX else SAMPLE
)
def test_next_deployment_succeeds_or_is_reported_as_blocked(tmp_path_factory, selection, supply):
    is_pull_required = "latest" in supply or supply == "floating_variable"
    for pulls in (True, False) if IS_FULL_MATRIX and not is_pull_required else (True,):
        team = Team(tmp_path_factory.mktemp("team"), SELECTIONS[selection], SUPPLIES[supply], pulls=pulls)
        check_next_deployment(team)


@pytest.mark.parametrize(
    ("supply", "has_digest"),
    [
        (SUPPLIES["variable"], True),
        (SUPPLIES["variable_in_environment"], False),
        (Supply(TAG, "TAG=<version>\n", other_service="image: 'acme/worker:${TAG}', profiles: [tools]"), False),
    ],
    ids=["alone", "environment", "inactive profile"],
)
def test_variable_gets_a_digest_unless_it_is_used_elsewhere(tmp_path, supply, has_digest):
    team = Team(tmp_path, SELECTIONS["plain"], supply)
    plan = roll_back(team)
    suffix = "@sha256:[0-9a-f]{64}" if has_digest else ""
    assert re.fullmatch(f"TAG={GOOD}{suffix}\n", (team.engine.directory / ".env").read_text())
    assert any(f"acme/web:{GOOD} cannot be pinned" in text for _, text in plan["notes"]) != has_digest


@pytest.mark.parametrize(
    ("supply", "is_offered"),
    [
        (SUPPLIES["latest"], True),
        (Supply("image: acme/web", other_service="image: acme/web"), True),
        (Supply("image: 'acme/web@<digest>'"), True),
        (Supply("image: acme/web", other_service="image: 'acme/web:worker'"), False),
        (Supply("image: acme/web", other_service="image: acme/worker"), False),
    ],
    ids=["moved tag", "shared image", "digest", "shared repository", "two repositories"],
)
def test_untagged_image_from_before_the_runner_is_offered_unless_ambiguous(tmp_path, supply, is_offered):
    team = Team(tmp_path, SELECTIONS["plain"], supply)
    for version in (GOOD, BAD):
        team.engine.push("acme/worker", version, "latest")
        team.engine.push("acme/web", f"worker {version}", "worker")
        team.release(version)
        team.deploy()

    status = team.run_job("status").data

    older = [release["reference"] for release in status["releases"] if release["reference"] != status["current"]]
    assert len(older) == is_offered
    if is_offered:
        assert team.run_job("rollback", release=older[0]).exit_code == 0
        assert team.engine.get_version("web") == GOOD
        assert team.run_job("status").data["current"] == older[0]


def test_team_that_has_switched_to_latest_gets_a_hold(tmp_path):
    team = Team(tmp_path, SELECTIONS["plain"], SUPPLIES["variable"])
    good = team.ship(GOOD)["current"]
    team.supply = SUPPLIES["latest_variable"]
    (team.engine.directory / ".env").write_text("TAG=latest\n")
    team.ship(BAD)
    assert team.run_job("preflight", release=good).data["deploy_mode"] == "held"


def test_image_that_is_pulled_under_a_held_name_is_reported(tmp_path):
    team = Team(tmp_path, SELECTIONS["plain"], SUPPLIES["latest"])
    roll_back(team)
    team.release(FIX)
    team.engine.compose(["--file=compose.yaml", "pull"], {})
    assert team.run_job("status").data["hold"]["blocked_images"] == "acme/web"


@pytest.mark.parametrize("is_new_release", [True, False], ids=["fix", "bad release"])
def test_bypassed_hold_is_only_a_warning_once_a_new_release_runs(tmp_path, is_new_release):
    team = Team(tmp_path, SELECTIONS["plain"], SUPPLIES["literal_tag"])
    roll_back(team)
    path = team.engine.directory / "compose.override.yaml"
    if is_new_release:
        team.release(FIX)
    os.utime(path, (team.engine.clock.timestamp(),) * 2)
    team.engine.compose(["--file=compose.yaml", "up"], {})

    status = team.run_job("status").data

    assert (status["hold"] is None) == is_new_release
    assert any(f"rm {path}" in warning for warning in status["warnings"]) == is_new_release


def test_hold_of_a_released_runner_is_reported_and_lifted(tmp_path):
    team = Team(tmp_path, SELECTIONS["plain"], SUPPLIES["literal_tag"])
    roll_back(team)
    path = team.engine.directory / "compose.override.yaml"
    path.write_text(re.sub(r"(?m)^(# Replaces|x-).*\n", "", path.read_text()))
    assert team.run_job("status").data["hold"]["blocked_images"] == ""
    assert team.ship(FIX)["hold"]["blocked_images"] == f"acme/web:{FIX}"

    team.engine.compose(["--file=compose.yaml", "pull"], {})
    fix = team.run_job("status").data["hold"]["blocked_release"]
    assert team.run_job("rollback", release=fix).exit_code == 0
    assert (team.engine.get_version("web"), path.exists()) == (FIX, False)


@pytest.mark.parametrize(("selection", "cause"), [("env_file", "production.env"), ("file_list", "base.yaml")])
def test_option_that_the_runner_was_not_given_is_named(tmp_path, selection, cause):
    known = SELECTIONS[selection]
    files = known.files | {"compose.yaml": "services:\n  web: {image: 'acme/web:${TAG:-latest}'}\n"}
    team = Team(tmp_path, replace(known, files=files, settings={}), SUPPLIES["variable"])
    good = team.ship(GOOD)["current"]
    team.ship(BAD)
    with pytest.raises(JobRejectedError, match=cause):
        team.run_job("rollback", release=good)
