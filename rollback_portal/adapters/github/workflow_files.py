"""Warns if a token cannot change workflow files, which takes more than write access to the repository.

Source: github/docs, “Scopes for OAuth apps” and “Permissions required for GitHub Apps”.
"""

from __future__ import annotations

from collections.abc import Iterable

from rollback_portal.adapters.github import app_auth, refs
from rollback_portal.adapters.github.client import API, build_read_error, get_json, get_repository_path, paginate
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, Finding
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

WORKFLOW_DIRECTORY = ".github/workflows/"
UNKNOWN_PERMISSION_MESSAGE = (
    "GitHub does not report whether this token may change workflow files. Check that it has the permission "
    "“Workflows: read and write”."
)


def check_permission(access: ConnectionConfig, response: Response) -> list[Finding]:
    """Return a warning if the token is known to lack the permission. `response` is any response to that token."""
    if _may_change_workflows(access, response) is not False:
        return []
    message = f"GitHub may reject a revert that changes {WORKFLOW_DIRECTORY}. {_describe_missing_permission(response)}"
    return [Finding("warning", message, "workflow-files")]


def list_plan_warnings(access: ConnectionConfig, call: ActionCall) -> list[str]:
    """Warn if the call changes a workflow file, unless the token is known to be allowed to. Raises ProviderError."""
    response = API.read(access, get_repository_path(access))
    if not response.ok:
        raise build_read_error(access, response, "The repository")
    is_allowed = _may_change_workflows(access, response)
    if is_allowed or not (path := _find_workflow_file(_list_changed_files(access, call))):
        return []
    advice = UNKNOWN_PERMISSION_MESSAGE if is_allowed is None else _describe_missing_permission(response)
    return [f"GitHub may reject this step, because it changes {sanitise_text(path)}. {advice}"]


def _may_change_workflows(access: ConnectionConfig, response: Response) -> bool | None:
    """Return None for a fine-grained token, or an installation token that the portal did not request itself."""
    if "x-oauth-scopes" in response.headers:
        return "workflow" in {scope.strip() for scope in response.headers["x-oauth-scopes"].split(",")}
    permissions = app_auth.get_token_permissions(access)
    return permissions.get("workflows") == "write" if permissions else None


def _describe_missing_permission(response: Response) -> str:
    if "x-oauth-scopes" in response.headers:
        return "The token lacks the “workflow” scope. Add it in the token's settings."
    return "The app lacks the Workflows permission. Add it in the app settings, then approve it for the installation."


def _list_changed_files(access: ConnectionConfig, call: ActionCall) -> Iterable[object]:
    if number := call.parameters.get("pull_request"):
        subject = f"The files of pull request #{number}"
        return paginate(access, f"/pulls/{int(number)}/files", {}, subject=subject, in_full=True)
    if call.action == "merge_pull_request":  # the earlier step that creates its branch has the warning
        return ()
    # The `branch` of “restore_branch” is the new one, which starts from the production branch.
    is_reset = call.action == "reset_branch"
    branch = refs.get_target_branch(access, call) if is_reset else refs.get_production_branch(access)
    commits = f"{refs.resolve_commit(access, call.parameters['commit'])}...{refs.get_head_sha(access, branch)}"
    # The page size limits only the commits. The first page has the files of the whole comparison, up to 300.
    return dig(get_json(access, f"/compare/{commits}", {"per_page": 1}, "The commit comparison"), "files") or ()


def _find_workflow_file(files: Iterable[object]) -> str:
    paths = (str(dig(file, key)) for file in files for key in ("filename", "previous_filename"))
    return next((path for path in paths if path.startswith(WORKFLOW_DIRECTORY)), "")
