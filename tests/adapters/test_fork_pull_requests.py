"""Anyone can open a pull request from a fork, so its description and branch name must not select it for merging."""

import pytest

from rollback_portal.adapters.github import pull_requests
from rollback_portal.adapters.gitlab import merge_requests
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, OutcomeKind
from tests.adapters.support.hub import build_access
from tests.adapters.support.raw import respond_by_route, respond_with


def build_pull(number, head_repository):
    return {
        "number": number,
        "state": "open",
        "body": "Reverts #7",
        "head": {"ref": "hotfix", "sha": "a" * 40, "repo": head_repository},
        "base": {"ref": "main", "repo": {"id": 1}},
    }


@pytest.mark.parametrize("fork", [{"id": 2}, None], ids=["fork", "deleted fork"])
@pytest.mark.parametrize("parameters", [{"reverts": 7}, {"branch": "hotfix"}])
def test_github_merges_its_own_pull_request_instead_of_a_newer_fork(serve, attempt_context, parameters, fork):
    merged = respond_with(200, {"merged": True, "sha": "b" * 40})
    routes = {
        "GET /repos/acme/portal": respond_with(200, {"full_name": "acme/portal"}),
        "GET /repos/acme/portal/pulls": respond_with(200, [build_pull(9, fork), build_pull(8, {"id": 1})]),
        "PUT /repos/acme/portal/pulls/8/merge": merged,
        "PUT /repos/acme/portal/pulls/9/merge": merged,
    }
    server = serve(respond_by_route(routes))
    call = ActionCall("merge_pull_request", parameters)
    outcome = pull_requests.MERGE_HANDLER.apply(build_access(server), call, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert "#8" in outcome.message


def test_gitlab_finds_its_own_merge_request_instead_of_a_newer_fork(serve):
    fields = {"state": "opened", "description": "Reverts !7", "source_branch": "hotfix", "target_project_id": 1}
    listing = [{**fields, "iid": 9, "source_project_id": 2}, {**fields, "iid": 8, "source_project_id": 1}]
    server = serve(respond_by_route({"GET /api/v4/projects/1/merge_requests": respond_with(200, listing)}))
    access = ConnectionConfig(server.url, {"project": "1"}, {"token": "glpat-123456"})
    assert merge_requests.find_revert(access, 7, attempt=None)["iid"] == 8
    assert merge_requests.find_for_branch(access, "hotfix")["iid"] == 8
