"""Read from GitLab where branches, tags and commits are, and how two commits stand to each other."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.gitlab.client import ask, ask_if_there, name_problem, text_of
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Call, ProviderError
from rollback_portal.sdk.outcomes import dig


def production_branch(access: Access) -> str:
    """Return the connection's branch, or the project's default one. Raises ProviderError."""
    if branch := access.settings.get("branch", "").strip():
        return named(branch)
    return text_of(ask(access, "", what="The project"), "default_branch", what="a project with a default branch")


def branch_of(access: Access, call: Call) -> str:
    """Return the branch that a call is about. Raises ProviderError."""
    return str(call.parameters.get("branch") or production_branch(access))


def named(name: str) -> str:
    """Return a branch's or tag's name that can be one. Raises Denied."""
    if problem := name_problem(name):
        raise Denied(problem)
    return name


def head(access: Access, branch: str) -> str:
    """Return the commit that a branch points to, empty where there is no such branch. Raises ProviderError."""
    path = f"/repository/branches/{quote(named(branch), safe='')}"
    body = ask_if_there(access, path, what=f"The branch {branch}")
    if body is None:
        return ""
    if dig(body, "name") != branch:
        raise ProviderError(f"GitLab answered with another branch when asked for {branch}.")
    return text_of(body, "commit", "id", what="a branch")


def commit_of(access: Access, source: str) -> str:
    """Return the commit that a tag, or a SHA of 7 digits and more, stands for. Raises ProviderError.

    GitLab takes a branch's name for a commit as well, which would be another one tomorrow.
    """
    path = f"/repository/tags/{quote(named(source), safe='')}"
    if (tag := ask_if_there(access, path, what=f"The tag {source}")) is not None:
        return text_of(tag, "commit", "id", what="a tag")
    if not re.fullmatch(r"[0-9a-f]{7,64}", source):
        raise Denied(f"GitLab has no tag {source}, and it is no commit's SHA.")
    sha = text_of(commit(access, source), "id", what="a commit")
    if not sha.startswith(source):
        raise Denied(f"GitLab has neither a tag nor a commit {source} in this project.")
    return sha


def commit(access: Access, source: str) -> Any:
    """Return a commit as GitLab describes it. Raises Denied where there is none."""
    path = f"/repository/commits/{quote(source, safe='')}"
    if (found := ask_if_there(access, path, what=f"The commit {source}")) is None:
        raise Denied(f"GitLab has neither a tag nor a commit {source} in this project.")
    return found


def compared(access: Access, base: str, tip: str, *, straight: bool = False) -> Any:
    """Return what `tip` has that `base` has not; `straight` compares the files of both. Raises ProviderError."""
    query = {"from": base, "to": tip, "straight": "true" if straight else None}
    body = ask(access, "/repository/compare", query, "The comparison of two commits")
    if not isinstance(dig(body, "commits"), list) or not isinstance(dig(body, "diffs"), list):
        raise ProviderError("GitLab answered with something that is not a comparison.")
    if dig(body, "compare_timeout"):
        raise ProviderError("GitLab gave up comparing two commits: they differ in too much.")
    return body


def comes_from(access: Access, base: str, tip: str) -> bool:
    """Say whether the commit `tip` is `base`, or comes after it. Raises ProviderError."""
    return base == tip or not dig(compared(access, tip, base), "commits")


def same_files(access: Access, one: str, other: str) -> bool:
    """Say whether two commits have exactly the same files. Raises ProviderError."""
    return one == other or not dig(compared(access, one, other, straight=True), "diffs")
