"""PyGithub works against the GitHub simulator, including its automatic retries."""

import github
import pytest
from github import Auth, Github, GithubException, GithubRetry
from github.GithubException import BadCredentialsException, UnknownObjectException
from github.Repository import Repository

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

REPOSITORY_NAME = "motion-mavericks/portal"
# Commits of v2.30.4 and v2.31.0 in the simulator's seed.
PREVIOUS, LIVE = "4be02aa", "9c41e7d"


def build_client(
    simulators: Simulators, *, token: str = "", retry: int | None = None, per_page: int = 30, path_prefix: str = ""
) -> Github:
    """Return a PyGithub client, with retries disabled unless `retry` is set."""
    token = token or simulators.account("github")["credentials"]["token"]
    url = simulators.get_root_url("github") + path_prefix
    retry_policy = GithubRetry(total=retry, backoff_factor=0, secondary_rate_wait=0) if retry else None
    no_throttling = {"seconds_between_requests": 0, "seconds_between_writes": 0}
    return Github(base_url=url, auth=Auth.Token(token), retry=retry_policy, per_page=per_page, **no_throttling)


@pytest.fixture
def repository(simulators: Simulators) -> Repository:
    """Motion Mavericks' repository."""
    return build_client(simulators).get_repo(REPOSITORY_NAME)


def test_repository_reports_token_permissions(repository: Repository, simulators: Simulators) -> None:
    assert (repository.full_name, repository.default_branch, repository.permissions.admin) == (
        REPOSITORY_NAME,
        "main",
        True,
    )
    assert build_client(simulators).get_user().login == "rollback-portal"
    assert build_client(simulators).get_rate_limit().resources.core.limit == 5000


def test_enterprise_server_path_is_served(simulators: Simulators) -> None:
    assert build_client(simulators, path_prefix="/api/v3").get_repo(REPOSITORY_NAME).full_name == REPOSITORY_NAME
    meta = send_request(f"{simulators.get_root_url('github')}/api/v3/meta")
    assert (meta.status, "installed_version" in meta.body.decode()) == (200, True)
    assert send_request(f"{simulators.get_root_url('github')}/api/v3/nothing").status in {401, 404}


def test_app_authenticates_with_private_key_and_lists_repository(simulators: Simulators) -> None:
    app = simulators.account("github")["objects"]["app"]
    app_auth = Auth.AppAuth(int(app["app_id"]), app["private_key"])
    installation = github.GithubIntegration(
        auth=app_auth, base_url=simulators.get_root_url("github")
    ).get_repo_installation(*REPOSITORY_NAME.split("/"))
    assert [repo.full_name for repo in installation.get_repos()] == [REPOSITORY_NAME]
    assert installation.get_github_for_installation().get_repo(REPOSITORY_NAME).default_branch == "main"


def test_hotfix_branch_is_created_from_annotated_tag(repository: Repository) -> None:
    reference = repository.get_git_ref("tags/v2.28.0")
    assert reference.object.type == "tag"
    commit = repository.get_git_tag(reference.object.sha).object.sha
    branch_ref = repository.create_git_ref("refs/heads/hotfix/PP-12", commit)
    assert branch_ref.ref == "refs/heads/hotfix/PP-12"
    assert repository.get_branch("hotfix/PP-12").commit.sha == commit
    with pytest.raises(GithubException) as exc_info:
        repository.create_git_ref("refs/heads/hotfix/PP-12", commit)
    assert (exc_info.value.status, exc_info.value.data["message"]) == (422, "Reference already exists")
    with pytest.raises(GithubException, match="Reference update failed"):
        repository.create_git_ref("refs/heads/hotfix", commit)


def test_history_is_listed_newest_first_and_paged(simulators: Simulators) -> None:
    paged_repo = build_client(simulators, per_page=2).get_repo(REPOSITORY_NAME)
    commits = list(paged_repo.get_commits())
    # The seed has 18 commits; the newest is the live release, merged by pull request 47.
    assert [commits[0].sha[:7], len(commits)] == [LIVE, 18]
    assert commits[0].get_pulls()[0].number == 47
    assert {tag.name for tag in paged_repo.get_tags()} >= {"v2.30.4", "v2.31.0"}


def test_two_commits_are_compared(repository: Repository) -> None:
    # In the seed, main is seven commits ahead of v2.30.4.
    comparison = repository.compare("v2.30.4", "main")
    assert (comparison.status, comparison.ahead_by, comparison.behind_by, comparison.total_commits) == (
        "ahead",
        7,
        0,
        7,
    )
    assert comparison.merge_base_commit.sha.startswith(PREVIOUS)
    assert repository.compare("main", "v2.30.4").status == "behind"


def test_resetting_branch_requires_force(repository: Repository, simulators: Simulators) -> None:
    earlier = repository.get_commit("v2.30.4").sha
    main = repository.get_git_ref("heads/main")
    with pytest.raises(GithubException, match="not a fast forward"):
        main.edit(earlier)
    main.edit(earlier, force=True)
    assert repository.get_branch("main").commit.sha == earlier
    assert simulators.effects("github")[0]["force"] is True


def test_earlier_tree_is_restored_by_pull_request(repository: Repository) -> None:
    head_sha, earlier = (
        repository.get_branch("main").commit.sha,
        repository.get_git_commit(repository.get_commit("v2.30.4").sha),
    )
    restore_commit = repository.create_git_commit("Go back", earlier.tree, [repository.get_git_commit(head_sha)])
    assert restore_commit.tree.sha == earlier.tree.sha
    repository.create_git_ref("refs/heads/rollback/to-v2.30.4", restore_commit.sha)
    pull = repository.create_pull("main", "rollback/to-v2.30.4", title="Go back", body="INC-1")
    assert (pull.state, pull.mergeable, pull.merged) == ("open", True, False)
    with pytest.raises(GithubException) as exc_info:
        repository.create_pull("main", "rollback/to-v2.30.4", title="Again")
    assert "already exists" in exc_info.value.data["errors"][0]["message"]
    # Merging fails unless `sha` is the pull request's head commit.
    with pytest.raises(GithubException) as merge_error:
        pull.merge(sha=head_sha)
    assert merge_error.value.status == 409
    assert pull.merge(sha=restore_commit.sha).merged is True
    assert repository.get_git_commit(repository.get_branch("main").commit.sha).tree.sha == earlier.tree.sha
    assert repository.get_pull(pull.number).is_merged()


def test_merged_pull_request_is_reverted_over_graphql(repository: Repository, simulators: Simulators) -> None:
    query = "mutation($input: RevertPullRequestInput!) { revertPullRequest(input: $input) { %s } }"
    selection = "pullRequest { number } revertPullRequest { number headRefName state url }"
    variables = {"input": {"pullRequestId": repository.get_pull(47).raw_data["node_id"]}}
    requester = repository.requester
    _, response = requester.graphql_query(query % selection, variables)
    revert_pull = response["data"]["revertPullRequest"]["revertPullRequest"]
    assert (revert_pull["state"], revert_pull["headRefName"]) == ("OPEN", "revert-47-feature/v2.31.0")
    # The revert branch already exists.
    with pytest.raises(GithubException):
        requester.graphql_query(query % selection, variables)
    simulators.update_settings("github", revert_conflicts=True)
    variables["input"]["pullRequestId"] = repository.get_pull(44).raw_data["node_id"]
    with pytest.raises(GithubException, match="reverted automatically"):
        requester.graphql_query(query % selection, variables)


def test_dispatched_workflow_run_can_be_polled_rerun_and_cancelled(
    repository: Repository, simulators: Simulators
) -> None:
    release = repository.get_workflow("release.yml")
    inputs = {"version": "v2.30.4", "rollback_portal": "rp-1"}
    run = release.create_dispatch("main", inputs, throw=True, return_run_details=True)
    assert (run.status, run.conclusion, run.display_title) == ("queued", None, "Release v2.30.4 rp-1")
    simulators.advance(30)
    assert repository.get_workflow_run(run.id).status == "in_progress"
    simulators.advance(60)
    listed_run = next(iter(release.get_runs(event="workflow_dispatch", branch="main")))
    assert (listed_run.id, listed_run.status, listed_run.conclusion) == (run.id, "completed", "success")
    assert listed_run.cancel() is False, "409: a run that has ended cannot be cancelled"
    assert listed_run.rerun() is True
    assert repository.get_workflow_run(run.id).run_attempt == 2
    assert repository.get_workflow_run(run.id).cancel() is True


@pytest.mark.parametrize(
    ("workflow", "ref", "inputs", "message"),
    [
        ("ci.yml", "main", {}, "Workflow does not have 'workflow_dispatch' trigger"),
        ("release.yml", "nowhere", {"version": "1"}, "No ref found for: nowhere"),
        ("release.yml", "main", {"version": "1", "foo": "x"}, 'Unexpected inputs provided: ["foo"]'),
        ("release.yml", "main", {}, "Required input 'version' not provided"),
    ],
)
def test_invalid_dispatch_returns_422(
    repository: Repository, workflow: str, ref: str, inputs: dict[str, str], message: str
) -> None:
    with pytest.raises(GithubException) as exc_info:
        repository.get_workflow(workflow).create_dispatch(ref, inputs, throw=True)
    assert (exc_info.value.status, exc_info.value.data["message"]) == (422, message)


def test_older_server_returns_204_or_rejects_return_run_details(repository: Repository, simulators: Simulators) -> None:
    nightly = repository.get_workflow("nightly.yml")
    # With tells_run off, the server returns 204 instead of the new run.
    simulators.update_settings("github", tells_run=False)
    assert nightly.create_dispatch("main") is True
    simulators.update_settings("github", knows_return_run_details=False)
    with pytest.raises(GithubException) as exc_info:
        nightly.create_dispatch("main", throw=True, return_run_details=True)
    assert exc_info.value.status == 400


def test_newer_api_version_always_returns_run(simulators: Simulators) -> None:
    description = simulators.account("github")
    url = f"{simulators.get_root_url('github')}/repos/{REPOSITORY_NAME}/actions/workflows/nightly.yml/dispatches"
    headers = {"Authorization": f"Bearer {description['credentials']['token']}", "X-GitHub-Api-Version": "2026-03-10"}
    newer = send_request(url, "POST", headers=headers, data={"ref": "main"})
    assert (newer.status, set(newer.json())) == (200, {"workflow_run_id", "run_url", "html_url"})
    assert newer.headers["x-github-api-version-selected"] == "2026-03-10"
    older = send_request(url, "POST", headers={**headers, "X-GitHub-Api-Version": "2022-11-28"}, data={"ref": "main"})
    assert (older.status, older.body) == (204, b"")


def test_client_retry_after_502_dispatches_twice(repository: Repository, simulators: Simulators) -> None:
    simulators.inject_fault("status_after", slug="github", path="dispatches", status=502)
    retrying_repo = build_client(simulators, retry=3).get_repo(REPOSITORY_NAME)
    assert retrying_repo.get_workflow("nightly.yml").create_dispatch("main", throw=True) is True
    assert [effect["kind"] for effect in simulators.effects("github")] == ["dispatch", "dispatch"]


def test_statuses_and_deployments(repository: Repository, simulators: Simulators) -> None:
    simulators.update_settings("github", signs_in_with="classic")
    commit = repository.get_commit("main")
    assert commit.get_combined_status().state == "pending", "no status has been reported yet"
    commit.create_status("success", context="smoke")
    commit.create_status("failure", context="lint")
    combined = commit.get_combined_status()
    assert (combined.state, combined.total_count) == ("failure", 2)
    assert {run.name: run.conclusion for run in commit.get_check_runs()} == {"Deploy": "success", "CI": "success"}
    latest = repository.get_deployments(environment="production")[0]
    assert latest.sha == commit.sha
    latest.create_status("inactive", description="Rolled back")
    assert [status.state for status in latest.get_statuses()] == ["inactive", "success"]
    deployment = repository.create_deployment("v2.30.4", environment="staging", auto_merge=False, required_contexts=[])
    assert (deployment.environment, deployment.sha[:7]) == ("staging", PREVIOUS)
    assert [environment.name for environment in repository.get_environments()] == ["production", "staging"]


def test_protected_branch_rejects_force_push(repository: Repository, simulators: Simulators) -> None:
    main = repository.get_branch("main")
    with pytest.raises(GithubException, match="Upgrade to GitHub Pro"):
        main.edit_protection(enforce_admins=True)
    simulators.update_settings("github", plan="team")
    with pytest.raises(GithubException) as unprotected:
        main.get_protection()
    assert (unprotected.value.status, unprotected.value.data["message"]) == (404, "Branch not protected")
    main.edit_protection(enforce_admins=True)
    assert repository.get_branch("main").protected is True
    with pytest.raises(GithubException, match="Cannot force-push"):
        repository.get_git_ref("heads/main").edit(repository.get_commit("v2.30.4").sha, force=True)
    main.remove_protection()
    assert repository.get_branch("main").protected is False


def test_wrong_token_and_foreign_repository_raise(repository: Repository, simulators: Simulators) -> None:
    with pytest.raises(BadCredentialsException):
        build_client(simulators, token="ghp_nobody").get_repo(REPOSITORY_NAME)
    with pytest.raises(UnknownObjectException):
        build_client(simulators).get_repo("derrimut/derrimut-platform")
    with pytest.raises(UnknownObjectException):
        repository.get_pull(999)


def test_client_recognises_primary_and_secondary_rate_limits(simulators: Simulators) -> None:
    error_body = '{"message": "You have exceeded a secondary rate limit."}'
    simulators.inject_fault("status", slug="github", reads=True, status=403, body=error_body)
    with pytest.raises(github.RateLimitExceededException, match="secondary rate limit"):
        build_client(simulators).get_repo(REPOSITORY_NAME)
    simulators.update_settings("github", requests_left=0)
    with pytest.raises(github.RateLimitExceededException) as exc_info:
        build_client(simulators).get_repo(REPOSITORY_NAME)
    assert exc_info.value.headers["x-ratelimit-remaining"] == "0"


def test_issue_is_created_commented_on_and_closed(repository: Repository) -> None:
    issue = repository.create_issue(
        "Share links fail", body="Since v2.31.0", labels=["incident"], assignee="rollback-portal"
    )
    # Issues and pull requests share one sequence, and the seed ends at pull request 47.
    assert (issue.number, issue.state, [label.name for label in issue.labels]) == (48, "open", ["incident"])
    issue.create_comment("Rolled back.")
    assert [comment.body for comment in issue.get_comments()] == ["Rolled back."]
    issue.edit(state="closed", state_reason="not_planned")
    assert (repository.get_issue(48).state_reason, repository.get_issue(47).pull_request is not None) == (
        "not_planned",
        True,
    )
    # Only the two seeded issues remain open.
    assert [open_issue.number for open_issue in repository.get_issues(state="open")] == [12, 11]
    with pytest.raises(GithubException, match="Validation Failed"):
        repository.create_issue("Unknown assignee", assignee="nobody")
