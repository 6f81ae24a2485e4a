"""Converts the diff between two commits into GitLab commit actions that restore the earlier files.

The API cannot write trees, so each changed file is read at the earlier commit and written again.
"""

from __future__ import annotations

import base64
from urllib.parse import quote

from rollback_portal.adapters.gitlab import refs
from rollback_portal.adapters.gitlab.client import get_json, require_text
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text

MAX_FILES = 200
EXECUTABLE_MODE = "100755"
SUPPORTED_MODES = ("100644", EXECUTABLE_MODE, "0", None)  # regular files, and the values for an absent file
# The first line of a Git LFS pointer, cut to a multiple of three bytes so that its base64 form is also a prefix.
LFS_POINTER_PREFIX = base64.b64encode(b"version https://git-lfs.github.com/spec").decode()


def build_actions(access: ConnectionConfig, head_sha: str, commit: str) -> list[dict[str, object]]:
    """Return the actions that turn the files of `head_sha` into those of `commit`; empty if identical.

    Raises AccessDeniedError for too many changes, and for symlinks, submodules and deleted Git LFS files, which the API
    cannot write.
    """
    comparison = refs.compare(access, head_sha, commit, straight=True)
    diffs = dig(comparison, "diffs")
    subject = f"{head_sha[:7]} and {commit[:7]}"
    if dig(comparison, "compare_timeout"):
        raise _build_restore_error(f"The diff between {subject} is too large for GitLab to list every file.", commit)
    if len(diffs) > MAX_FILES:
        reason = f"{len(diffs)} files differ between {subject}, but the portal can restore at most {MAX_FILES}."
        raise _build_restore_error(reason, commit)
    return [action for diff in diffs for action in _build_file_actions(access, diff, commit)]


def _build_file_actions(access: ConnectionConfig, diff: object, commit: str) -> list[dict[str, object]]:
    """Return the commit actions (delete, create or update, chmod) that restore one file to its state at `commit`.

    `diff` goes from the branch head to `commit`, so its "old" side is the current file and its "new" side the goal.
    """
    old_path = require_text(diff, "old_path", expected="a changed file")
    new_path = require_text(diff, "new_path", expected="a changed file")
    old_mode = dig(diff, "a_mode")
    new_mode = dig(diff, "b_mode")
    if old_mode not in SUPPORTED_MODES or new_mode not in SUPPORTED_MODES:
        reason = f"{sanitise_text(new_path)} is a symlink or submodule, which the GitLab API cannot restore."
        raise _build_restore_error(reason, commit)
    if dig(diff, "deleted_file"):
        return [{"action": "delete", "file_path": old_path}]

    is_renamed = dig(diff, "renamed_file") and old_path != new_path
    is_new = is_renamed or dig(diff, "new_file")
    content = get_file_content(access, new_path, commit)
    if is_new and content.startswith(LFS_POINTER_PREFIX):
        # When creating a file, but not when updating one, GitLab's Lfs::FileTransformer would store the LFS pointer
        # itself as the content.
        reason = f"{sanitise_text(new_path)} is stored in Git LFS, and the portal cannot recreate it through the API."
        raise _build_restore_error(reason, commit)
    actions: list[dict[str, object]] = []
    if is_renamed:
        actions.append({"action": "delete", "file_path": old_path})
    write_action = "create" if is_new else "update"
    actions.append({"action": write_action, "file_path": new_path, "encoding": "base64", "content": content})

    # An update keeps the file's mode, and a created file is not executable.
    is_executable = new_mode == EXECUTABLE_MODE
    is_executable_after_write = old_mode == EXECUTABLE_MODE and not is_new
    if is_executable != is_executable_after_write:
        actions.append({"action": "chmod", "file_path": new_path, "execute_filemode": is_executable})
    return actions


def _build_restore_error(reason: str, commit: str) -> AccessDeniedError:
    return AccessDeniedError(
        f"{reason} Nothing was changed. Run “git restore --source {commit[:7]} :/” on a new branch instead."
    )


def get_file_content(access: ConnectionConfig, path: str, commit: str) -> str:
    """Return a file's content at a commit, base64-encoded. Raises ProviderError."""
    body = get_json(
        access, f"/repository/files/{quote(path, safe='')}", {"ref": commit}, f"File {path} at {commit[:7]}"
    )
    content = dig(body, "content")
    if dig(body, "encoding") != "base64" or not isinstance(content, str):
        # The SDK uses AccessDeniedError for any read that is not worth retrying.
        raise AccessDeniedError(f"GitLab returned invalid content for {sanitise_text(path)}.")
    return content
