"""Turn the difference of two commits into the actions by which GitLab's API gives a branch the files of the other one.

The API knows no trees, so each changed file is read as it was and written again.
"""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from apps.providers.adapters.gitlab import refs
from apps.providers.adapters.gitlab.client import ask, text_of
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.outcomes import dig, quoted

MOST_FILES = 200
EXECUTABLE = "100755"
FILES = ("100644", EXECUTABLE, "0", None)  # modes of ordinary files, and what stands for no file


def actions(access: Access, top: str, commit: str) -> list[dict[str, Any]]:
    """Return what makes the files of `commit` out of those of `top`; none where they are the same.

    Raises Denied for more than can be sent at once, and for links and submodules, which the API cannot write.
    """
    diffs = dig(refs.compared(access, top, commit, straight=True), "diffs")
    if len(diffs) > MOST_FILES:
        text = (
            f"{len(diffs)} files differ between {top[:7]} and {commit[:7]}, and at most {MOST_FILES} are put back here."
        )
        raise Denied(f"{text} Use “git restore --source {commit[:7]} :/” on a branch of your own.")
    return [action for diff in diffs for action in _of(access, diff, commit)]


def _of(access: Access, diff: Any, commit: str) -> list[dict[str, Any]]:
    old, new = text_of(diff, "old_path", what="a changed file"), text_of(diff, "new_path", what="a changed file")
    if any(dig(diff, name) not in FILES for name in ("a_mode", "b_mode")):
        text = f"{quoted(new)} is a link or a submodule, which GitLab's API cannot put back. Nothing was changed."
        raise Denied(f"{text} Use “git restore --source {commit[:7]} :/” on a branch of your own.")
    if dig(diff, "deleted_file"):
        return [{"action": "delete", "file_path": old}]
    gone = [{"action": "delete", "file_path": old}] if dig(diff, "renamed_file") and old != new else []
    made = bool(gone or dig(diff, "new_file"))
    written = {"action": "create" if made else "update", "file_path": new, "encoding": "base64"}
    written["content"] = content(access, new, commit)
    executable = dig(diff, "b_mode") == EXECUTABLE
    if executable == (dig(diff, "a_mode") == EXECUTABLE and not made):
        return [*gone, written]
    return [*gone, written, {"action": "chmod", "file_path": new, "execute_filemode": executable}]


def content(access: Access, path: str, commit: str) -> str:
    """Return a file as it was at a commit, in base64. Raises ProviderError."""
    body = ask(access, f"/repository/files/{quote(path, safe='')}", {"ref": commit}, f"The file {path} at {commit[:7]}")
    if dig(body, "encoding") != "base64" or not isinstance(found := dig(body, "content"), str):
        raise Denied(f"GitLab answered with something that is not the file {quoted(path)}.")
    return found
