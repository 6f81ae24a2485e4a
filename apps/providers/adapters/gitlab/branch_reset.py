"""Set a branch back to an earlier commit by force: what is lost, what is kept, and what forbids it.

GitLab's API does not move a branch. It overwrites one with a new commit that comes right after the wanted one, and has
its files: one of them is written again as it is. Source: gitlabhq/gitlabhq lib/api/commits.rb (`force`, `start_sha`).
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.gitlab import outcomes, refs, revert_actions
from apps.providers.adapters.gitlab.branches import kept_name
from apps.providers.adapters.gitlab.client import ask_if_there, change, listed, text_of
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Airlock, Call, Observation, Outcome, Seen, Sending
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared
from rollback_portal.sdk.shared.escape_mentions import quiet


def _observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether the branch is at the commit, or right after it with its files. Any other move of it is drift."""
    branch, commit = refs.branch_of(access, call), refs.commit_of(access, call.parameters["commit"])
    now = refs.head(access, branch)
    if not now:
        raise Denied(f"There is no branch {branch}.")
    if _is_back(access, now, commit):
        return Observation(Seen.DESIRED, f"{branch} is back at {commit[:7]}.", {"head": now})
    return Observation(Seen.OTHER, f"{branch} is at {now[:7]}, not at {commit[:7]}.", {"head": now})


def _is_back(access: Access, now: str, commit: str) -> bool:
    if now == commit:
        return True
    return dig(refs.commit(access, now), "parent_ids") == [commit] and refs.same_files(access, now, commit)


def _apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Overwrite the branch, but only when a branch keeps the place where it is now."""
    branch = prepared(partial(refs.branch_of, access, call))
    commit = prepared(partial(refs.commit_of, access, call.parameters["commit"]))
    now = prepared(partial(refs.head, access, branch))
    if not now:
        return refused(f"There is no branch {branch}. Nothing was changed.")
    if prepared(partial(_is_back, access, now, commit)):
        return outcomes.there(f"{branch} is back at {commit[:7]} already.", {"branch": branch, "sha": now})
    kept = kept_name(branch, now)
    if prepared(partial(refs.head, access, kept)) != now:
        text = f"Nothing keeps {branch} as it is now ({now[:7]}): the branch {kept} is missing. Nothing was changed."
        return refused(f"{text} Run “keep_branch” right before.", needs_operator=True)
    body = {
        "branch": branch,
        "start_sha": commit,
        "force": True,
        "commit_message": f"Go back to {commit[:7]}\n\n{quiet(sending.reason)}\n\n{sending.marker}",
        "actions": [prepared(partial(_as_it_is, access, commit))],
    }
    answer = change(access, sending, "POST", "/repository/commits", body)
    if not answer.ok:
        return outcomes.failed(access, answer, f"set {branch} back to {commit[:7]} by force (is it protected?)")
    made = answer.json()
    if dig(made, "parent_ids") != [commit] or not isinstance(sha := dig(made, "id"), str):
        return outcomes.unconfirmed(answer, f"a commit right after {commit[:7]}")
    text = f"GitLab set {branch} from {now[:7]} back to {commit[:7]}. {kept} keeps what was there."
    return outcomes.confirmed(answer, text, evidence={"branch": branch, "sha": sha}, page=dig(made, "web_url"))


def _as_it_is(access: Access, commit: str) -> dict[str, Any]:
    """Return the action that writes one file of a commit as it is: GitLab makes no commit without any action."""
    query = {"ref": commit, "recursive": "true"}
    tree = listed(access, "/repository/tree", query, "The files of a commit")
    path = next((text_of(one, "path") for one in tree if dig(one, "mode") in ("100644", "100755")), "")
    if not path:
        raise Denied(f"{commit[:7]} has no ordinary file. Nothing was changed.")
    content = revert_actions.content(access, path, commit)
    return {"action": "update", "file_path": path, "encoding": "base64", "content": content}


def airlock(access: Access, call: Call) -> Airlock:
    """Say which commits leave the branch, which branch keeps them, and what forbids it. Raises ProviderError."""
    branch = refs.branch_of(access, call)
    now = refs.head(access, branch)
    if not now:
        return Airlock("", "", refusals=(f"There is no branch {branch} at GitLab.",))
    try:
        commit = refs.commit_of(access, call.parameters["commit"])
    except Denied as error:
        return Airlock("", "", refusals=(str(error),))
    lost = dig(refs.compared(access, commit, now), "commits")
    first = dig(lost, 0, "committed_date")
    return Airlock(
        loses=_loss(branch, commit, now, len(lost)),
        safety_copy=f"The branch {kept_name(branch, now)} at {now[:7]}, made by “keep_branch” before.",
        lost_from=moment(first) if isinstance(first, str) else None,
        lost_until=datetime.now(UTC) if lost else None,
        refusals=tuple(refusals(access, branch)),
    )


def refusals(access: Access, branch: str) -> list[str]:
    """Return what keeps a branch from being set back by this token. Raises ProviderError."""
    path = f"/repository/branches/{quote(branch, safe='')}"
    found = ask_if_there(access, path, what=f"The branch {branch}")
    if not dig(found, "protected"):
        return []
    rule = ask_if_there(access, f"/protected_branches/{quote(branch, safe='')}", what=f"The protection of {branch}")
    if dig(rule, "allow_force_push") and dig(found, "can_push") is not False:
        return []
    if dig(found, "can_push") is False:
        return [f"{branch} is protected, and the token's user may not push to it."]
    return [f"The protection of {branch} forbids force pushes. A maintainer of the project has to allow them."]


def _loss(branch: str, commit: str, now: str, count: int) -> str:
    if not count:
        return f"No commit: {commit[:7]} has all that {branch} has now."
    lost = "1 commit" if count == 1 else f"{count} commits"
    return f"{lost} of {branch} after {commit[:7]}, up to {now[:7]}; tell everybody who has fetched them."


RESET = Deed(_observe, _apply)
