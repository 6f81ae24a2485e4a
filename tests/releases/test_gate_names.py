"""The gate blocks a release under all its names, reports every reason, and says when it cannot identify a name."""

from __future__ import annotations

import random

import pytest

from apps.releases.marking import mark_unfit
from tests.client.support.command_line import run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory
from tests.releases.support.builds import COMMIT, FIRST, SECOND, deploy, deploy_old, roll_back
from tests.releases.support.gate_names import ask
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.releases.support.release_names import generate_builds
from tests.releases.support.release_verdicts import (
    _every_release_has_a_plan,
    check_gate,
    create_scoped_user,
    eu,
    tess,
    us,
)

__all__ = ["_every_release_has_a_plan", "eu", "run_cli", "tess", "us"]


def test_every_name_of_the_bad_release_is_blocked_and_none_of_the_good_one(eu, us):
    rng = random.Random(0)
    good, bad, *_ = rng.sample(generate_builds(rng), 2)
    target, replaced = (
        deploy(eu, build.digest, rng.choice(build.list_version_names()[:-3]), build.commit) for build in (good, bad)
    )
    roll_back(replaced, target)
    for name in (*bad.list_version_names(), *bad.list_content_names(), replaced.reference, f"{bad.commit[:7]}-dirty"):
        assert "by RB-7" in check_gate(rng.choice([eu, us]), f" {name}\n"), name
    for name in good.list_version_names():
        assert check_gate(us, name) == check_gate(eu, name, good.commit) == "", name
    for name in (target.version, *good.list_content_names(), target.reference):
        assert check_gate(rng.choice([eu, us]), name) == "", name


def test_gate_reports_the_rollback_as_well_as_the_pin(eu, ada, ivo, tess):
    old = deploy_old(eu)
    roll_back(deploy(eu, ""), old)
    pin_reason, verdict_reason = ask(ada, eu, "v1.1.0")["reasons"]
    assert "requires another user to approve" in pin_reason
    assert verdict_reason.startswith("v1.1.0 was rolled back by RB-7")
    cast_vote(request_redeploy(eu, ivo, "refs/tags/v1.1.0"), tess)
    assert ask(ada, eu, f"app:sha-{COMMIT[:7]}")["pass"]


@pytest.mark.core
def test_revision_number_names_a_deployment_only_in_its_own_environment(eu, us, ivo):
    bad = DeploymentFactory(environment=eu, reference="3", version="v1.1.0")
    mark_unfit(bad, by=ivo, reason="Crashes")
    assert "known bad" in check_gate(eu, "3")
    assert check_gate(us, "3") == ""


@pytest.fixture
@shared_rows()
def deployed_builds(eu):
    deploy_old(eu)
    deploy(eu, FIRST)
    deploy(eu, SECOND)
    deploy(eu, "", "latest", commit="e" * 40)


@pytest.mark.parametrize(
    ("version", "query", "state"),
    [
        ("v1.0.0", {}, "identified"),
        ("latest", {"image_digest": FIRST}, "identified"),
        ("v1.1.0", {"commit": COMMIT}, "ambiguous"),
        ("v2.0.0", {}, "unknown"),
        ("main", {"commit": "f" * 40}, "unknown"),
        ("v1.1.0", {"image_digest": f"sha256:{'0' * 64}"}, "unknown"),
        ("latest", {}, "moving_name"),
        ("registry.example/app:latest", {}, "moving_name"),
        ("refs/heads/main", {}, "moving_name"),
    ],
)
def test_answer_says_whether_the_release_was_identified(eu, ada, deployed_builds, version, query, state):
    answer = ask(ada, eu, version, **query)
    is_identified = state == "identified"
    assert (answer["pass"], answer["identification"], answer["identified"]) == (True, state, is_identified)
    assert (answer["release"] is not None) is is_identified
    assert len(answer["warnings"]) == (0 if state in ("identified", "unknown") else 1)


@pytest.mark.parametrize(
    ("blocked_version", "blocked_commit", "version", "commit", "warns"),
    [
        ("v1.1.0", "", "v1.2.0", "", False),
        ("build-44", "", "build-45", "", False),
        ("main", COMMIT, "main", "f" * 40, False),
        (COMMIT[:7], "", "f" * 40, "", False),
        ("v1.1.0", "", "f" * 40, "", True),
        ("main", COMMIT, "v1.2.0", "", True),
        ("v1.1.0", COMMIT, f"app@{SECOND}", "", True),
    ],
)
def test_new_name_warns_only_if_it_cannot_be_compared_with_a_blocked_release(
    eu, ada, ivo, blocked_version, blocked_commit, version, commit, warns
):
    deployment = DeploymentFactory(environment=eu, version=blocked_version, commit=blocked_commit, hours_ago=5)
    DeploymentFactory(environment=eu, version="v1.1.5", good=True, hours_ago=1)
    assert ask(ada, eu, version, commit=commit)["warnings"] == []
    mark_unfit(deployment, by=ivo, reason="Crashes")
    answer = ask(ada, eu, version, commit=commit)
    assert (answer["pass"], answer["identification"], bool(answer["warnings"])) == (True, "unknown", warns)


def test_release_of_a_hidden_environment_is_not_disclosed(eu, us):
    deploy(eu, FIRST)
    answer = ask(create_scoped_user(us), us, "v1.1.0")
    assert (answer["identification"], answer["release"]) == ("unknown", None)


def test_invalid_input_is_rejected(eu, ada):
    assert ask(ada, eu, "v1\0")["field"] == "version"
    assert ask(ada, eu, "v1", image_digest="app:latest")["field"] == "image_digest"


def test_client_prints_what_was_checked(production, ada, run_cli):
    deploy(production, FIRST)
    exit_code, _, output = run_cli(ada, "gate", "latest")
    assert exit_code == 0
    assert "Warning: latest cannot be identified" in output
    exit_code, _, output = run_cli(ada, "gate", "latest", "--image-digest", FIRST)
    assert exit_code == 0
    assert f"Identified as v1.1.0, commit {COMMIT[:12]}, image {FIRST[:19]}." in output
