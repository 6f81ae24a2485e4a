"""GitLab: the same words as GitHub's, what differs there, and every way in which people write where a project is."""

import random
from dataclasses import replace
from typing import Any

import httpx
import pytest
from django.test import Client

from apps.providers.adapters.gitlab.client import plain
from apps.providers.registry import provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import Access, Call, Finding, OutcomeKind, Proof, Provider, Seen, Sending
from rollback_portal.sdk.shared.escape_mentions import quiet
from tests.providers.conftest import Connect
from tests.providers.factories import ConnectionFactory

PROJECT = "motion-mavericks/web/portal"
REVERT = Call("revert_pull_request", {"pull_request": 47})
MERGE = Call("merge_pull_request", {"branch": "hotfix/PP-9"})
HOTFIX = {"project": PROJECT, "branch": "hotfix/PP-9", "message": "Sign share links with key 1"}
BACK = Call("roll_back_environment", {"environment": "production"})
RELEASE = Call("dispatch_workflow", {"workflow": "release.yml", "inputs": {"version": "v2.30.4", "dry": False}})


@pytest.fixture
def lab() -> Provider:
    """The adapter."""
    return provider("gitlab")


@pytest.fixture
def access(connect: Connect) -> Access:
    """The access to the simulator."""
    return connect("gitlab")


def stand(simulators: Simulators) -> dict[str, Any]:
    """Return Motion Mavericks' project as the simulator keeps it."""
    found: dict[str, Any] = simulators.state("gitlab")["projects"][PROJECT]
    return found


def done(lab: Provider, access: Access, call: Call, sending: Sending) -> None:
    """Apply a call that has to succeed."""
    outcome = lab.apply(access, call, sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message


def levels(found: list[Finding], code: str) -> set[str]:
    return {one.level for one in found if one.code == code}


def test_whatever_people_write_leads_to_the_project() -> None:
    """Seeded: any path of groups, in any of the ways in which it is copied out of GitLab."""
    dice = random.Random(20261224)
    letters = "abcXYZ019_-."
    for _ in range(300):
        names = ["a" + "".join(dice.choices(letters, k=dice.randint(0, 9))) + "z" for _ in range(dice.randint(2, 5))]
        path, root = "/".join(names), dice.choice(["", "/gitlab", "/tools/git"])
        base = f"https://git.example.com{root}"
        written = [
            path, f"/{path}/", f" {path} ", path.replace("/", "%2F"), f"{base}/{path}", f"{base}/{path}.git",
            f"{base}/{path}/-/merge_requests/7", f"{base}/{path}/-/", f"git@git.example.com:{path}.git",
        ]  # fmt: skip
        for text in written:
            address = dice.choice([base, f"{base}/", f"{base}/api/v4", f"{base}/api/v4/", f"{base}/api"])
            found = plain(Access(address, {"project": text}, {}))
            assert (found.base_url, found.settings["project"]) == (base, path), (address, text)


@pytest.mark.parametrize("wrong", ["portal", "acme/../portal", "acme/portal?x=1", "", "acme//portal", "0"])
def test_what_can_be_no_project_is_never_asked_for(lab: Provider, connect: Connect, wrong: str, log: list[str]) -> None:
    (finding,) = lab.check(connect("gitlab", settings={"project": wrong}))
    assert (finding.level, "cannot be a GitLab project" in finding.message, log) == ("error", True, [])


def test_path_and_number_are_one_account(lab: Provider, access: Access, simulators: Simulators) -> None:
    number = str(simulators.describe()["gitlab"]["objects"]["id"])
    by_number = replace(access, settings={"project": number})
    (one,), (other,) = lab.accounts(access), lab.accounts(by_number)
    told = next(finding.names for finding in lab.check(by_number) if finding.names)
    assert other.also_called(told).names >= one.names
    assert (
        lab.observe(by_number, Call("keep_branch", {})).identity
        == lab.observe(access, Call("keep_branch", {})).identity
    )


def test_a_renamed_project_is_found_under_its_number(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.do("gitlab", "rename", project=PROJECT, path="motion-mavericks/apps/portal")
    done(lab, access, Call("keep_branch", {}), sending)
    assert levels(lab.check(access), "project") == {"ok"}


def test_a_revert_that_was_cut_off_goes_on_where_it_was(
    lab: Provider, access: Access, sending: Sending, again: Sending, simulators: Simulators
) -> None:
    for cut in ("repository/branches", "/revert"):
        simulators.fault("reset_after", slug="gitlab", path=cut)
        assert lab.apply(access, REVERT, sending).kind is OutcomeKind.AMBIGUOUS
        assert lab.observe(access, REVERT, sending).seen is Seen.OTHER
    done(lab, access, REVERT, again)
    assert [one["kind"] for one in simulators.effects("gitlab")] == ["create_branch", "revert", "open_merge_request"]
    done(lab, access, Call("merge_pull_request", {"reverts": 47}), replace(sending, idempotency_key="merge"))


def test_a_revert_that_conflicts_leaves_nothing_behind(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.settings("gitlab", revert_conflicts=True)
    outcome = lab.apply(access, REVERT, sending)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "Production was not changed" in outcome.message
    assert "restore_branch" in outcome.message
    assert not any("revert" in ref for ref in stand(simulators)["refs"])


def test_a_merge_waits_for_the_pipeline_that_still_runs(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.do("gitlab", "propose", **HOTFIX, runs=True)
    done(lab, access, MERGE, sending)
    assert lab.verify(access, MERGE, sending).proof is Proof.NOT_YET
    simulators.advance(90)
    assert lab.verify(access, MERGE, sending).proof is Proof.SATISFIED


@pytest.mark.parametrize("trains", [False, True])
def test_a_pipeline_that_fails_ends_the_waiting(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators, trains: bool
) -> None:
    simulators.settings("gitlab", run_status="failed", merge_trains=trains)
    simulators.do("gitlab", "propose", **HOTFIX, runs=True)
    done(lab, access, MERGE, sending)
    simulators.advance(90)
    assert lab.verify(access, MERGE, sending).proof is Proof.VIOLATED


def test_why_it_is_not_merged_is_told(lab: Provider, access: Access, sending: Sending, simulators: Simulators) -> None:
    simulators.do("gitlab", "propose", **HOTFIX)
    simulators.settings("gitlab", approvals=1)
    outcome = lab.apply(access, MERGE, sending)
    assert (outcome.needs_operator, "not approved" in outcome.message) == (True, True)
    simulators.settings("gitlab", approvals=0, role="reporter")
    assert "role of its user" in lab.apply(access, MERGE, sending).message


def test_a_reset_keeps_the_files_and_wants_the_way_back_kept(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    reset = Call("reset_branch", {"commit": "v2.30.4"})
    airlock = lab.airlock(access, reset)
    assert airlock is not None
    assert airlock.loses.startswith("4 commits of main after 4be02aa")
    assert "Nothing keeps main" in lab.apply(access, reset, sending).message
    done(lab, access, Call("keep_branch", {}), sending)
    done(lab, access, reset, sending)
    project = stand(simulators)
    top = project["commits"][project["refs"]["heads/main"]]
    assert (top["parents"][0][:7], "v2.31.0" in project["trees"][top["tree"]]) == ("4be02aa", False)
    simulators.do("gitlab", "protect", project=PROJECT, branch="main")
    refused = lab.airlock(access, reset)
    assert refused is not None
    assert "forbids force pushes" in refused.refusals[0]


def test_an_environment_goes_back_to_the_release_before(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    settled = lab.settle(access, BACK)
    assert settled.parameters["commit"].startswith("4be02aa"), "the failed one in between does not count"
    back = Call(BACK.action, {**BACK.parameters, **settled.parameters})
    done(lab, access, back, sending)
    simulators.advance(90)
    assert lab.verify(access, back, sending).proof is Proof.SATISFIED
    served = httpx.get(f"{simulators.address('site')}/motion-mavericks/health").json()
    assert served["version"] == "v2.30.4", "visitors get what the job built"


def test_a_job_that_deploys_and_fails_is_told(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    back = Call(BACK.action, {**BACK.parameters, **lab.settle(access, BACK).parameters})
    simulators.settings("gitlab", run_status="failed")
    done(lab, access, back, sending)
    assert lab.observe(access, back, sending).under_way
    simulators.advance(90)
    assert lab.verify(access, back, sending).proof is Proof.VIOLATED
    never = Call(BACK.action, {**BACK.parameters, "commit": "b18d440"})
    assert "no job that has deployed b18d440" in lab.apply(access, never, sending).message


def test_a_pipeline_gets_its_workflow_and_inputs_as_variables(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    done(lab, access, RELEASE, sending)
    given = {one["key"]: one["value"] for one in stand(simulators)["pipelines"][-1]["variables"]}
    wanted = {"WORKFLOW": "release.yml", "version": "v2.30.4", "dry": "false", "rollback_portal": sending.marker}
    assert given == wanted
    simulators.settings("gitlab", variables="no_one_allowed")
    outcome = lab.apply(access, RELEASE, replace(sending, marker="other"))
    assert (outcome.kind, "minimum role" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert levels(lab.check(access), "variables") == {"warning"}


def test_the_end_of_another_pipeline_proves_no_deployment(
    lab: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.settings("gitlab", run_status="failed")
    simulators.do("gitlab", "commit", project=PROJECT, message="Breaks the deployment")
    simulators.settings("gitlab", run_status="success")
    done(lab, access, RELEASE, sending)
    simulators.advance(90)
    assert lab.examine(access, Call("workflow_run", {"workflow": "deploy.yml"})).holds is False


def test_the_preflight_names_what_could_stop_a_step(lab: Provider, access: Access, simulators: Simulators) -> None:
    assert {one.level for one in lab.check(access)} == {"ok"}
    simulators.settings("gitlab", role="developer", respects_freeze=False, merge_trains=True)
    simulators.do(
        "gitlab", "freeze", project=PROJECT, freeze_start="0 23 * * 5", freeze_end="0 7 * * 1", cron_timezone="UTC"
    )
    found = lab.check(access)
    assert [levels(found, code) for code in ("rights", "merging", "freeze")] == [{"warning"}] * 3
    assert any("0 23 * * 5 to 0 7 * * 1 (UTC)" in one.message for one in found)
    simulators.settings("gitlab", scopes=["read_api"])
    assert levels(lab.check(access), "scopes") == {"error"}
    simulators.settings("gitlab", token_lives=False)
    assert levels(lab.check(access), "sign-in") == {"error"}


def test_words_of_people_give_gitlab_no_orders() -> None:
    told = "Back to v1\n/close\n  /label ~x\nsee https://a.example/b and and/or"
    assert "/close" not in quiet(told)
    assert "/label" not in quiet(told)
    assert "https://a.example/b and and/or" in quiet(told)


def test_a_webhook_is_believed_by_its_secret(db: None) -> None:
    given = {"token": "glpat-1", "webhook_secret": "a-secret-of-the-webhook"}
    connection = ConnectionFactory(provider="gitlab", settings={"project": "acme/portal"}, credentials=given)
    path, body = f"/hooks/gitlab/{connection.pk}", {"object_kind": "pipeline"}

    def post(secret: str) -> Any:
        return Client().post(path, body, content_type="application/json", headers={"X-Gitlab-Token": secret})

    assert [post("a-secret-of-the-webhook").json()["taken"] for _ in range(2)] == [True, False]
    assert [post(wrong).status_code for wrong in ("", "another", "Bearer a-secret-of-the-webhook")] == [401, 401, 401]
