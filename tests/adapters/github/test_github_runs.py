"""GitHub workflow runs, freezes, deployments and commit checks."""

from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.github.client import get_graphql_config
from rollback_portal.adapters.github.run_name import parse_run_name, uses_input
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Serve
from tests.adapters.support.hub import (
    LIVE,
    PORTAL,
    RELEASE,
    access,
    apply_successfully,
    build_access,
    get_finding_levels,
    get_repository_state,
    hub,
)
from tests.adapters.support.raw import respond_by_route, respond_with

__all__ = ["access", "hub"]


def test_workflow_run_is_tracked_to_completion(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = apply_successfully(hub, access, RELEASE, attempt_context)
    assert outcome.external_url.endswith(f"/actions/runs/{outcome.evidence['run']}")
    # A simulated run takes 90 seconds.
    for _ in range(2):
        observation = hub.observe(access, RELEASE, attempt_context)
        assert (observation.state, observation.in_progress) == (ObservedState.OTHER, True)
        assert hub.verify(access, RELEASE, attempt_context).status is VerificationStatus.NOT_YET
        simulators.advance(20)
    simulators.advance(60)
    assert hub.verify(access, RELEASE, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.parametrize("conclusion", ["failure", "cancelled", "timed_out", "startup_failure", "action_required"])
def test_unsuccessful_conclusion_fails_verification(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, conclusion: str
) -> None:
    simulators.update_settings("github", run_conclusion=conclusion)
    apply_successfully(hub, access, RELEASE, attempt_context)
    simulators.advance(90)
    verification = hub.verify(access, RELEASE, attempt_context)
    assert (verification.status, conclusion in verification.message) == (VerificationStatus.VIOLATED, True)
    assert not hub.observe(access, RELEASE, attempt_context).in_progress


def test_run_awaiting_approval_is_reported(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("github", run_waits=True)
    apply_successfully(hub, access, RELEASE, attempt_context)
    simulators.advance(500)
    observation = hub.observe(access, RELEASE, attempt_context)
    assert (observation.in_progress, "approval" in observation.summary) == (True, True)
    assert get_finding_levels(hub.check_connection(access), "approvals") == {"warning"}


def test_lost_dispatch_response_is_resolved_once_run_is_listed(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("github", list_delay_seconds=5)
    simulators.inject_fault("reset_after", slug="github")
    assert hub.apply(access, RELEASE, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert hub.observe(access, RELEASE, attempt_context).state is ObservedState.OTHER
    assert hub.action("dispatch_workflow").settle_seconds > 5, "the settle time must cover the listing delay"
    simulators.advance(6)
    assert hub.observe(access, RELEASE, attempt_context).in_progress
    # A step with another marker does not see this run as its own.
    assert hub.observe(access, RELEASE, replace(attempt_context, marker="rp-other")).identity == {"run": "absent"}


def test_workflow_without_marker_support_is_not_dispatched(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # nightly.yml cannot carry the step's marker, so only `dispatch_unmarked` may start it.
    call = ActionCall("dispatch_workflow", {"workflow": "nightly.yml"})
    outcome = hub.apply(access, call, attempt_context)
    assert (outcome.kind, "run-name" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert hub.observe(access, call).state is ObservedState.UNREADABLE
    assert simulators.journal("github") == []
    apply_successfully(
        hub,
        access,
        ActionCall("dispatch_unmarked", {"workflow": "nightly.yml", "inputs": {"suite": "all"}}),
        attempt_context,
    )


@pytest.mark.parametrize("returns_run_id", [True, False])
def test_dispatch_response_is_accepted_with_or_without_run_id(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    returns_run_id: bool,
) -> None:
    # Whether GitHub's dispatch response includes the run ID.
    simulators.update_settings("github", tells_run=returns_run_id)
    assert ("run" in apply_successfully(hub, access, RELEASE, attempt_context).evidence) is returns_run_id
    assert hub.observe(access, RELEASE, attempt_context).in_progress


def test_enterprise_server_dispatch_omits_unsupported_field(
    hub: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    root = "/api/v3/repos/acme/portal/actions/workflows/nightly.yml"
    server = serve(respond_by_route({f"POST {root}/dispatches": respond_with(204)}))
    raw_access = replace(build_access(server), base_url=f"{server.url}/api/v3")
    apply_successfully(
        hub,
        raw_access,
        ActionCall("dispatch_unmarked", {"workflow": "nightly.yml", "inputs": {"a": True, "b": 3}}),
        attempt_context,
    )
    assert server.requests[-1].json() == {"ref": "main", "inputs": {"a": "true", "b": "3"}}
    assert get_graphql_config(raw_access).base_url == f"{server.url}/api"


NIGHTLY = ActionCall("dispatch_unmarked", {"workflow": "nightly.yml"})


@pytest.mark.parametrize("returns_run_id", [True, False])
@pytest.mark.parametrize(
    ("conclusion", "proof"), [("success", VerificationStatus.SATISFIED), ("failure", VerificationStatus.VIOLATED)]
)
def test_unmarked_run_is_tracked_by_id_or_as_only_new_run(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    returns_run_id: bool,
    conclusion: str,
    proof: VerificationStatus,
) -> None:
    simulators.update_settings("github", tells_run=returns_run_id, list_delay_seconds=3, run_conclusion=conclusion)
    apply_successfully(hub, access, NIGHTLY, attempt_context)
    assert hub.observe(access, NIGHTLY, attempt_context).in_progress is returns_run_id, (
        "without an ID, the run is only found once it is listed"
    )
    simulators.advance(10)
    assert hub.observe(access, NIGHTLY, attempt_context).in_progress
    simulators.advance(90)
    assert hub.verify(access, NIGHTLY, attempt_context).status is proof


def test_two_new_unmarked_runs_cannot_be_attributed(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.update_settings("github", tells_run=False)
    apply_successfully(hub, access, NIGHTLY, replace(attempt_context, idempotency_key="one"))
    apply_successfully(hub, access, NIGHTLY, replace(second_attempt, idempotency_key="two"))
    observation = hub.observe(access, NIGHTLY, replace(attempt_context, idempotency_key="one"))
    assert (observation.state, "Could not identify this step's run" in observation.summary) == (
        ObservedState.UNREADABLE,
        True,
    )
    # The second dispatch is still identifiable, because only one run is newer than it.
    assert hub.observe(access, NIGHTLY, replace(second_attempt, idempotency_key="two")).in_progress


def test_unmarked_run_is_unknown_to_other_processes(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(hub, access, NIGHTLY, replace(attempt_context, idempotency_key="another-process"))
    simulators.advance(90)
    observation = hub.observe(access, NIGHTLY, replace(attempt_context, idempotency_key="unknown-key"))
    assert (observation.state, observation.identity) == (ObservedState.OTHER, {"run": "unknown"})
    assert (
        hub.verify(access, NIGHTLY, replace(attempt_context, idempotency_key="unknown-key")).status
        is VerificationStatus.NOT_YET
    )


def test_run_id_suffices_when_runs_cannot_be_listed(
    hub: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    run = {"id": 99, "status": "in_progress", "conclusion": None, "html_url": "https://github.com/r/99"}
    routes = {
        "POST /repos/acme/portal/actions/workflows/nightly.yml/dispatches": respond_with(200, {"workflow_run_id": 99}),
        "GET /repos/acme/portal/actions/runs/99": respond_with(200, run),
    }
    raw_access = build_access(serve(respond_by_route(routes)))
    numbered_attempt = replace(attempt_context, idempotency_key="numbered")
    apply_successfully(hub, raw_access, NIGHTLY, numbered_attempt)
    assert hub.observe(raw_access, NIGHTLY, numbered_attempt).in_progress


@pytest.mark.usefixtures("team_plan")
def test_freeze_and_lift_freeze_are_inverses(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    freeze, lift = ActionCall("freeze", {}), ActionCall("lift_freeze", {})
    assert hub.inverse_of(freeze, hub.observe(access, freeze)) == lift
    apply_successfully(hub, access, freeze, attempt_context)
    assert hub.inverse_of(freeze, hub.observe(access, freeze)) is None, "nothing to undo if it was already frozen"
    assert hub.inverse_of(lift, hub.observe(access, lift)) == freeze
    # The freeze blocks a merge until it is lifted.
    merge = ActionCall("merge_pull_request", {"branch": "late"})
    simulators.run_action("github", "propose", repository=PORTAL, branch="late", message="New feature")
    outcome = hub.apply(access, merge, attempt_context)
    assert (outcome.kind, "rule violations" in outcome.message) == (OutcomeKind.REJECTED, True)
    apply_successfully(hub, access, lift, attempt_context)
    apply_successfully(hub, access, merge, attempt_context)
    assert get_repository_state(simulators)["rulesets"] == []


@pytest.mark.usefixtures("team_plan")
def test_two_freezes_of_one_branch_are_lifted_together(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    for _ in range(2):
        simulators.run_action("github", "freeze", repository=PORTAL, name="Freeze of main by Rollback Portal")
    lift = ActionCall("lift_freeze", {})
    apply_successfully(hub, access, lift, attempt_context)
    assert hub.observe(access, lift).state is ObservedState.DESIRED
    # One delete request per ruleset.
    assert len(simulators.journal("github")) == 2


def test_disabled_freeze_ruleset_is_reenabled(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, serve: Serve
) -> None:
    name = "Freeze of main by Rollback Portal"
    disabled_ruleset = {"id": 5, "name": name, "enforcement": "disabled"}
    routes = {
        "GET /repos/acme/portal/rulesets": respond_with(200, [disabled_ruleset]),
        "PUT /repos/acme/portal/rulesets/5": respond_with(200, {**disabled_ruleset, "enforcement": "active"}),
    }
    server = serve(respond_by_route(routes))
    assert hub.observe(build_access(server), ActionCall("freeze", {})).identity == {"freeze": "switched off"}
    apply_successfully(hub, build_access(server, app_id="77"), ActionCall("freeze", {}), attempt_context)
    request_body = server.requests[-1].json()
    assert request_body["bypass_actors"] == [{"actor_id": 77, "actor_type": "Integration", "bypass_mode": "always"}]
    assert request_body["conditions"]["ref_name"]["include"] == ["refs/heads/main"]


def test_lifting_already_deleted_freeze_succeeds(hub: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    ruleset = {"id": 5, "name": "Freeze of main by Rollback Portal", "enforcement": "active"}
    # The ruleset is listed, but the stub has no route for deleting it.
    server = serve(respond_by_route({"GET /repos/acme/portal/rulesets": respond_with(200, [ruleset])}))
    assert apply_successfully(
        hub, build_access(server), ActionCall("lift_freeze", {}), attempt_context
    ).message.endswith("already lifted.")


@pytest.mark.usefixtures("team_plan")
def test_free_plan_has_no_rulesets_for_private_repositories(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.inject_fault("status", slug="github", status=403, body='{"message": "Upgrade your token."}')
    outcome = hub.apply(access, ActionCall("freeze", {}), attempt_context)
    assert (outcome.kind, "Team" in outcome.message) == (OutcomeKind.REJECTED, False)
    simulators.update_settings("github", plan="free")
    outcome = hub.apply(access, ActionCall("freeze", {}), attempt_context)
    assert (outcome.kind, "Team" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert get_finding_levels(hub.check_connection(access), "plan") == {"ok"}


def test_latest_deployment_status_wins_regardless_of_order(hub: Provider, serve: Serve) -> None:
    root = "/repos/acme/portal/deployments"
    # The highest ID is the latest, for both deployments and statuses.
    statuses = [{"id": 1, "state": "in_progress"}, {"id": 9, "state": "success"}, {"id": 4, "state": "failure"}]
    routes = {
        f"GET {root}": respond_with(200, [{"id": 3, "sha": "a" * 40}, {"id": 8, "sha": "b" * 40}]),
        f"GET {root}/8/statuses": respond_with(200, statuses),
    }
    call = ActionCall("deployment_status", {"environment": "production", "state": "success"})
    assert hub.observe(build_access(serve(respond_by_route(routes))), call).state is ObservedState.DESIRED


def test_missing_deployment_is_reported(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    call = ActionCall("deployment_status", {"environment": "moon", "state": "inactive"})
    assert "No deployment to moon" in hub.observe(access, call).summary
    assert hub.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED


def test_success_of_older_commit_does_not_pass_check(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    call = ActionCall("workflow_run", {"workflow": "deploy.yml"})
    assert hub.run_check(access, call).passed is True
    # A new commit's run is first unlisted, then in progress, and finally fails.
    simulators.update_settings("github", list_delay_seconds=3, run_conclusion="failure", signs_in_with="classic")
    simulators.run_action("github", "commit", repository=PORTAL, message="Next")
    assert "has not run" in hub.run_check(access, call).message
    assert hub.run_check(access, ActionCall("commit_status", {})).passed is False, (
        "the commit's checks have not passed yet"
    )
    simulators.advance(5)
    pending_result = hub.run_check(access, call)
    assert (pending_result.passed, "has not finished" in pending_result.message) == (False, True)
    simulators.advance(90)
    assert hub.run_check(access, call).passed is False
    assert hub.run_check(access, ActionCall("workflow_run", {**call.parameters, "commit": LIVE})).passed is True
    assert hub.run_check(access, ActionCall("deployment", {"environment": "production"})).passed is False


def test_commit_without_statuses_fails_check(hub: Provider, serve: Serve) -> None:
    root = f"/repos/acme/portal/commits/{'a' * 40}"
    routes = {
        "GET /repos/acme/portal/git/ref/heads/main": respond_with(
            200, {"ref": "refs/heads/main", "object": {"sha": "a" * 40}}
        ),
        f"GET {root}/status": respond_with(200, {"state": "pending", "statuses": [], "total_count": 0}),
        f"GET {root}/check-runs": respond_with(200, {"total_count": 0, "check_runs": []}),
    }
    result = hub.run_check(build_access(serve(respond_by_route(routes))), ActionCall("commit_status", {}))
    assert (result.passed, "No checks reported" in result.message) == (False, True)


def test_commit_does_not_pass_with_unread_check_runs(hub: Provider, serve: Serve) -> None:
    root = f"/repos/acme/portal/commits/{'a' * 40}"
    branch = {"ref": "refs/heads/main", "object": {"sha": "a" * 40}}
    check_runs = {"check_runs": [{"name": "lint", "conclusion": "success"}]}
    routes = {
        "GET /repos/acme/portal/git/ref/heads/main": respond_with(200, branch),
        f"GET {root}/status": respond_with(200, {"state": "pending", "statuses": []}),
        f"GET {root}/check-runs": respond_with(200, check_runs, {"Link": '<?page=2>; rel="next"'}),
    }
    result = hub.run_check(build_access(serve(respond_by_route(routes))), ActionCall("commit_status", {}))
    assert not result.passed
    assert "in full" in result.message


def test_failed_combined_status_is_reported_although_the_listed_statuses_passed(hub: Provider, serve: Serve) -> None:
    root = f"/repos/acme/portal/commits/{'a' * 40}"
    branch = {"ref": "refs/heads/main", "object": {"sha": "a" * 40}}
    combined_status = {"state": "failure", "statuses": [{"context": "lint", "state": "success"}], "total_count": 101}
    routes = {
        "GET /repos/acme/portal/git/ref/heads/main": respond_with(200, branch),
        f"GET {root}/status": respond_with(200, combined_status),
        f"GET {root}/check-runs": respond_with(200, {"total_count": 0, "check_runs": []}),
    }
    result = hub.run_check(build_access(serve(respond_by_route(routes))), ActionCall("commit_status", {}))
    assert result.passed is False
    assert "combined status" in result.message


def test_unreadable_status_gives_unknown_result(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.inject_fault("status", slug="github", reads=True, status=403, times=50, body='{"message": "rate limit"}')
    for call in (ActionCall("workflow_run", {"workflow": "deploy.yml"}), ActionCall("commit_status", {})):
        # None means that the check could not be evaluated.
        assert hub.run_check(access, call).passed is None


@pytest.mark.parametrize(
    ("source", "has_marker"),
    [
        ("run-name: >-\n  Deploy\n  ${{ inputs.marker }}\n", True),
        ("on: {push: [a]}\r\n'run-name':\r\n  Deploy\r\n  ${{ github.event.inputs['Marker'] }}\r\n", True),
        ("env:\n  A: &title ${{ inputs.marker }}\nrun-name: *title\n", True),
        ("run-name: ${{ inputs.marker }}\njobs: [unclosed\n", True),
        ("run-name: Deploy #${{ inputs.marker }}\n", False),
        ("run-name: ${{ inputs.marker-2 }} inputs.marker\n", False),
        ("env:\n  run-name: ${{ inputs.marker }}\n", False),
        ("", False),
    ],
)
def test_run_name_is_read_as_yaml(source: str, has_marker: bool) -> None:
    assert uses_input(parse_run_name(source), "marker") is has_marker


@pytest.mark.parametrize("slug", ["github", "gitlab"])
def test_commit_is_refused_as_a_ref_unless_a_branch_has_its_name(slug, connect, attempt_context):
    provider, access = get_provider(slug), connect(slug)
    full, short, planned = (
        ActionCall("dispatch_unmarked", {"workflow": "nightly.yml", "ref": ref})
        for ref in ("1f" * 20, LIVE, "20270102")
    )
    assert provider.validate_action(full)
    assert provider.resolve_parameters(access, short).refusals
    assert not provider.resolve_parameters(access, planned).refusals  # an earlier step may create it
    apply_successfully(provider, access, ActionCall("create_branch", {"branch": LIVE, "source": LIVE}), attempt_context)
    assert not provider.resolve_parameters(access, short).refusals
