"""Merge requests at GitLab: open one, and open one that reverts another. Found again by our marker.

A revert is a branch, the reverting commit on it, and the merge request: three requests, because GitLab offers no other
way from outside. Where an attempt was cut off in between, the next one goes on with the branch that is there.
Sources: GitLab's OpenAPI document (merge_requests, commits/{sha}/revert), gitlabhq/gitlabhq lib/api/commits.rb.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.gitlab import branches, outcomes, refs
from apps.providers.adapters.gitlab.client import ask, change, listed, said
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, OutcomeKind, ProviderError, Seen, Sending
from rollback_portal.sdk.http_client import Lost, NotSent
from rollback_portal.sdk.outcomes import dig, quoted, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared
from rollback_portal.sdk.shared.escape_mentions import quiet


def request(access: Access, number: int) -> Any:
    """Return a merge request by its number in the project. Raises ProviderError."""
    body = ask(access, f"/merge_requests/{number}", what=f"The merge request !{number}")
    if dig(body, "iid") != number:
        raise ProviderError(f"GitLab answered with something that is not the merge request !{number}.")
    return body


def of_branch(access: Access, branch: str, state: str = "opened") -> Any:
    """Return the newest merge request from a branch of this project, or None. Raises ProviderError."""
    query = {"source_branch": branch, "state": state, "order_by": "created_at", "sort": "desc"}
    found = listed(access, "/merge_requests", query, "The list of merge requests")
    return next((one for one in found if dig(one, "source_branch") == branch), None)


def revert_of(access: Access, number: int, sending: Sending | None) -> Any:
    """Return the merge request that reverts another one, by our marker or its reference, newest first, or None.

    One that was closed without being merged reverts nothing.
    """
    reference = re.compile(rf"\breverts?\s+(?:merge request\s+)?(?:[\w./-]+)?!{number}\b", re.IGNORECASE)
    query = {"state": "all", "order_by": "created_at", "sort": "desc"}
    for one in listed(access, "/merge_requests", query, "The list of merge requests"):
        text = str(dig(one, "description") or "")
        ours = sending is not None and sending.marker in text
        if (ours or reference.search(text)) and dig(one, "state") in ("opened", "locked", "merged"):
            return one
    return None


def merged_as(access: Access, merged: Any) -> str:
    """Return the one commit that brought a merge request. Raises Denied where there are several, and no merge."""
    if found := dig(merged, "merge_commit_sha") or dig(merged, "squash_commit_sha"):
        return str(found)
    number = dig(merged, "iid")
    commits = list(listed(access, f"/merge_requests/{number}/commits", {}, f"The commits of !{number}"))
    if len(commits) != 1:
        text = f"!{number} was merged as {len(commits)} commits without a merge, and GitLab reverts one at a time."
        raise Denied(f"{text} Use “restore_branch” with the commit before it.")
    return str(dig(commits, 0, "id"))


def _observe_revert(access: Access, call: Call, sending: Sending | None) -> Observation:
    number = int(call.parameters["pull_request"])
    original = request(access, number)
    if dig(original, "state") != "merged":
        raise Denied(f"The merge request !{number} is not merged, so there is nothing to revert.")
    identity = {"reverted": "no", "merged_as": merged_as(access, original)}
    found = revert_of(access, number, sending)
    if found is None:
        text = f"No merge request reverts !{number} ({quoted(dig(original, 'title'))}) yet."
        return Observation(Seen.OTHER, text, identity)
    text = f"The merge request !{dig(found, 'iid')} reverts !{number}; it is {dig(found, 'state')}."
    return Observation(Seen.DESIRED, text, {**identity, "reverted": "yes"}, {"page": str(dig(found, "web_url"))})


def _apply_revert(access: Access, call: Call, sending: Sending) -> Outcome:
    number = int(call.parameters["pull_request"])
    original = prepared(partial(request, access, number))
    sha, target = prepared(partial(merged_as, access, original)), str(dig(original, "target_branch"))
    branch = f"revert-{number}-{sha[:8]}"
    begun = _begun(access, sending, branch, target, sha, number)
    if begun.kind is not OutcomeKind.SUCCEEDED:
        return begun
    title = f"Revert “{quoted(dig(original, 'title'))}”"
    text = f"Reverts {dig(original, 'references', 'full') or f'!{number}'}\n\n{quiet(sending.reason)}"
    doing = f"open a merge request that reverts !{number}"
    return _open(access, sending, branch, target, quiet(title), text, doing)


def _begun(access: Access, sending: Sending, branch: str, target: str, sha: str, number: int) -> Outcome:
    """Make the branch with the reverting commit, or go on with what an earlier attempt has made of it."""
    top = prepared(partial(refs.head, access, branch))
    if not top:
        base = prepared(partial(refs.head, access, target))
        made = branches.make(access, sending, branch, base, f"{target} ({base[:7]})")
        if made.kind is not OutcomeKind.SUCCEEDED:
            return made
    elif _reverts(prepared(partial(refs.commit, access, top)), sha, number):
        return outcomes.there(f"The branch {branch} has the reverting commit already.")
    path = f"/repository/commits/{sha}/revert"
    answer = change(access, sending, "POST", path, {"branch": branch})
    if answer.ok and isinstance(dig(answer.json(), "id"), str):
        return outcomes.confirmed(answer, f"GitLab reverted {sha[:7]} on {branch}.")
    if answer.status != 400:
        doing = f"revert {sha[:7]} on the branch {branch}"
        return outcomes.unconfirmed(answer, "a commit") if answer.ok else outcomes.failed(access, answer, doing)
    words, left = said(access, answer), _taken_away(access, sending, branch)
    text = f"GitLab could not revert {sha[:7]}: “{words}”. Production was not changed.{left}"
    return refused(f"{text} Revert it by hand, or use “restore_branch”.", needs_operator=True, answer=answer)


def _reverts(commit: Any, sha: str, number: int) -> bool:
    """Say whether a commit is GitLab's revert of another one, which it names as a commit or as its merge request."""
    told = re.search(r"This reverts (?:commit|merge request) (\S+)", str(dig(commit, "message") or ""))
    return told is not None and (told[1].startswith(sha) or told[1].endswith(f"!{number}"))


def _taken_away(access: Access, sending: Sending, branch: str) -> str:
    """Delete the branch that has become useless; return a sentence about it where it is still there."""
    try:
        answer = change(access, sending, "DELETE", f"/repository/branches/{quote(branch, safe='')}")
        gone = answer.status in (204, 404)
    except (NotSent, Lost):
        gone = False
    return "" if gone else f" The branch {branch} is left over: delete it."


def _observe_opened(access: Access, call: Call, sending: Sending | None) -> Observation:
    branch = call.parameters["branch"]
    found = of_branch(access, branch)
    if found is None:
        return Observation(Seen.OTHER, f"No merge request is open for {branch}.", {"merge_request": "none"})
    text = f"The merge request !{dig(found, 'iid')} for {branch} is {dig(found, 'state')}."
    return Observation(Seen.DESIRED, text, {"merge_request": dig(found, "iid")})


def _apply_opened(access: Access, call: Call, sending: Sending) -> Outcome:
    branch, title = call.parameters["branch"], quiet(call.parameters["title"])
    target = prepared(partial(refs.production_branch, access))
    text = quiet(str(call.parameters.get("text") or sending.reason))
    return _open(access, sending, branch, target, title, text, f"open a merge request for {branch}")


def _open(
    access: Access, sending: Sending, branch: str, target: str, title: str, text: str, doing: str
) -> Outcome:  # fmt: skip
    """Open a merge request; one that is open for the branch already is the one."""
    body = {"source_branch": branch, "target_branch": target, "title": title}
    body["description"] = f"{text}\n\n<!-- {sending.marker} -->"
    answer = change(access, sending, "POST", "/merge_requests", body)
    if answer.status == 409 and (found := prepared(partial(of_branch, access, branch))):
        words = f"The merge request !{dig(found, 'iid')} for {branch} is open already."
        return outcomes.there(words, {"merge_request": dig(found, "iid")}, dig(found, "web_url"))
    if not answer.ok:
        return outcomes.failed(access, answer, doing)
    made = answer.json()
    if not isinstance(number := dig(made, "iid"), int):
        return outcomes.unconfirmed(answer, "a merge request")
    words = f"GitLab opened the merge request !{number}. It is not merged yet."
    return outcomes.confirmed(answer, words, evidence={"merge_request": number}, page=dig(made, "web_url"))


def page_of(number: Any) -> str:
    """Return where under the project's page people see a merge request, or all of them."""
    return f"/-/merge_requests/{int(number)}" if number else "/-/merge_requests"


REVERTED = Deed(_observe_revert, _apply_revert)
OPENED = Deed(_observe_opened, _apply_opened)
