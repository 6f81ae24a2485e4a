"""The deploy gate identifies a release by its commit, because a version label such as `main` can be reused."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment, Environment
from apps.playbooks import library
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import RunCli, run_cli
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.support.clients import make_api_client

__all__ = ["run_cli"]
GOOD, BAD, FIX = "a1" * 20, "b2" * 20, "c3" * 20


@pytest.fixture(autouse=True)
def _every_release_has_a_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(library, "list_applicable_slugs", lambda environment: ["rollback"])


def roll_back(environment: Environment, *, target: tuple[str, str], bad: tuple[str, str]) -> None:
    """Register two releases, each given as (version, commit), and roll back from `bad` to `target`."""
    target_release = DeploymentFactory(environment=environment, version=target[0], commit=target[1])
    bad_release = DeploymentFactory(environment=environment, version=bad[0], commit=bad[1])
    mark_rolled_back(bad_release, target_release, by="RB-1")
    record_went_live(environment, target_release, by=SYSTEM, pinned=True)


def passes(person: Person, version: str, commit: str = "") -> bool:
    """Return True if the gate API lets this version and commit deploy to production."""
    query = f"service=portal&environment=production&version={version}" + (f"&commit={commit}" if commit else "")
    response = make_api_client(person).get(f"/api/v1/gate?{query}")
    assert response.status_code == 200
    return bool(response.json()["pass"])


@pytest.mark.parametrize(("good", "bad"), [(GOOD, BAD), ("", ""), (GOOD, ""), ("", BAD)])
def test_ambiguous_label_does_not_pass(production: Environment, ada: Person, good: str, bad: str) -> None:
    """`good` and `bad` are the commits of two releases both labelled "main"; "" means that none was recorded."""
    roll_back(production, target=("main", good), bad=("main", bad))
    assert not passes(ada, "main")
    assert not passes(ada, "main", FIX)


def test_only_the_pinned_commit_passes(production: Environment, ada: Person) -> None:
    """Production is pinned to commit GOOD. The arguments of passes() are the user, the version and the commit."""
    roll_back(production, target=("main", GOOD), bad=("main", BAD))
    assert passes(ada, "main", GOOD)
    # A 7-character prefix matches in any case; a 1-character prefix (below) is too short.
    assert passes(ada, "main", GOOD[:7].upper())
    assert passes(ada, GOOD, GOOD)
    assert not passes(ada, "main", BAD)
    assert not passes(ada, "main", GOOD[:1])
    assert not passes(ada, GOOD, BAD)


def test_moved_tag_does_not_pass(production: Environment, ada: Person) -> None:
    roll_back(production, target=("v1", GOOD), bad=("v2", BAD))
    assert passes(ada, "v1")
    assert not passes(ada, "v1", FIX)


def test_rolled_back_version_of_the_pinned_commit_does_not_pass(production: Environment, ada: Person) -> None:
    roll_back(production, target=("v1", GOOD), bad=("v2", GOOD))
    assert passes(ada, "v1", GOOD)
    assert not passes(ada, "v2", GOOD)


@pytest.mark.core
def test_approval_covers_one_commit(production: Environment, ada: Person, ivo: Person) -> None:
    approver = PersonFactory(organisation=production.organisation, roles=["technical-lead"])
    roll_back(production, target=("main", GOOD), bad=("main", BAD))
    with pytest.raises(ApplicationError) as exc_info:
        request_redeploy(production, ivo, "main")
    assert exc_info.value.code == "ambiguous_version"
    cast_vote(request_redeploy(production, ivo, FIX[:12]), approver)
    assert passes(ada, "main", FIX)
    assert passes(ada, FIX, FIX)
    assert not passes(ada, "main", BAD)
    assert not passes(ada, "main")


def test_approval_of_a_label_ends_when_the_label_is_reused(production: Environment, ada: Person, ivo: Person) -> None:
    approver = PersonFactory(organisation=production.organisation, roles=["technical-lead"])
    roll_back(production, target=("v1", GOOD), bad=("v2", BAD))
    cast_vote(request_redeploy(production, ivo, "main"), approver)
    DeploymentFactory(environment=production, version="main", commit=FIX)
    assert passes(ada, "main", FIX)
    assert not passes(ada, "main", BAD)


def test_rolled_back_commit_stays_blocked_after_the_pin_is_lifted(production: Environment, ada: Person) -> None:
    roll_back(production, target=("main", GOOD), bad=("main", BAD))
    record_went_live(production, Deployment.objects.get(commit=GOOD), by=SYSTEM, pinned=False)
    assert not passes(ada, BAD)
    assert not passes(ada, "v9", BAD)
    assert not passes(ada, "main")
    assert passes(ada, "main", FIX)


@pytest.mark.parametrize(
    ("ref_variable", "sha_variable"), [("GITHUB_REF_NAME", "GITHUB_SHA"), ("CI_COMMIT_REF_NAME", "CI_COMMIT_SHA")]
)
def test_client_adds_the_commit_for_jobs_that_send_only_the_branch(
    production: Environment,
    ada: Person,
    run_cli: RunCli,
    monkeypatch: pytest.MonkeyPatch,
    ref_variable: str,
    sha_variable: str,
) -> None:
    roll_back(production, target=("main", GOOD), bad=("v2", BAD))
    monkeypatch.setenv(ref_variable, "main")
    monkeypatch.setenv(sha_variable, BAD)
    # The exit code is 1 if the gate blocks the release and 0 if it passes.
    assert run_cli(ada, "gate", "main")[0] == 1
    assert run_cli(ada, "gate", "main", "--commit", GOOD)[0] == 0
    # The job's commit is added only if its branch is the version being checked.
    monkeypatch.setenv(ref_variable, "other-branch")
    assert run_cli(ada, "gate", "main")[0] == 0


@pytest.mark.parametrize("commits", [("", ""), ("d4" * 20, "e5" * 20), ("d4" * 20, "d4" * 20), ("unknown", "unknown")])
def test_version_that_is_a_hash_is_blocked_under_every_abbreviation(production, commits):
    """The recorded commit may be a merge commit, or that of a separate deployment repository."""
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    roll_back(production, target=(GOOD, commits[0]), bad=(BAD, commits[1]))
    for environment in (production, staging) if commits[0] != commits[1] else (production,):
        assert evaluate_gate(production.service, environment, GOOD[:7]).passes
        for name in (BAD, BAD[:7], BAD[:12].upper(), f"sha-{BAD[:8]}"):
            reasons = evaluate_gate(production.service, environment, name).reasons
            assert "was rolled back" in " ".join(reasons), name
            if environment == production:
                assert name in " ".join(reasons[1:])
