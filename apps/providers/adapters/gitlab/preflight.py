"""Ask GitLab, before anybody depends on it, for every right, limit and rule that could stop a step. Reads only."""

from __future__ import annotations

import base64
import binascii
from datetime import date, timedelta
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.gitlab import branch_reset, deploy_freeze, refs
from apps.providers.adapters.gitlab.client import API, ask_if_there, project, text_of, unreadable
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

EXPIRES_SOON = timedelta(days=14)
DEVELOPER, MAINTAINER = 30, 40
FREEZE_VARIABLE = "CI_DEPLOY_FREEZE"
# Lists that stand for the features which the actions need; GitLab answers 403 or 404 where one is switched off.
PROBES = (
    ("/merge_requests", "merge requests"),
    ("/pipelines", "pipelines"),
    ("/deployments", "deployments"),
)


def findings(access: Access) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing but Moved."""
    answer = API.read(access, project(access))
    if not answer.ok:
        raise unreadable(access, answer, f"The project {quoted(access.settings.get('project'))}")
    body = answer.json()
    name = text_of(body, "path_with_namespace", what="a project")
    names = {"id": str(dig(body, "id") or ""), "project": name}
    found = [Finding("ok", f"Signed in; the project {name} is there.", "project", names)]
    given = access.settings.get("project", "")
    if not given.isdigit() and given.lower() != name.lower():
        text = f"GitLab calls the project {quoted(name)} now. Steps work all the same; correct it in the connection."
        found.append(Finding("warning", text, "project"))
    found += [*_token(access), *_rights(body), *_probes(access), *_branch(access), *_merging(body), *_variables(body)]
    return [*found, *_freeze(access, body)]


def _token(access: Access) -> list[Finding]:
    """Read the token's scopes and its end; an OAuth token has no such page."""
    answer = API.read(access, "/api/v4/personal_access_tokens/self")
    if not answer.ok:
        return []
    body, found = answer.json(), []
    scopes = dig(body, "scopes")
    if isinstance(scopes, list) and "api" not in scopes:
        text = f"The token has the scopes {', '.join(map(quoted, scopes)) or 'none'}, and needs “api”. Make a new one."
        found.append(Finding("error", text, "scopes"))
    try:
        ends = date.fromisoformat(str(dig(body, "expires_at")))
    except ValueError:
        return found
    left = ends - date.today()
    if left > EXPIRES_SOON:
        return [*found, Finding("ok", f"The token is valid until {ends:%-d %B %Y}.", "expiry")]
    text = f"The token ends on {ends:%-d %B %Y}, in {max(left.days, 0)} days. Renew it."
    return [*found, Finding("warning", text, "expiry")]


def _rights(body: Any) -> list[Finding]:
    if dig(body, "archived"):
        return [Finding("error", "The project is archived: nothing in it can be changed.", "rights")]
    levels = [dig(body, "permissions", one, "access_level") for one in ("project_access", "group_access")]
    known = [level for level in levels if isinstance(level, int)]
    if not known:
        return []  # an administrator of the whole server has no role in the project
    if max(known) < DEVELOPER:
        text = "The token's user may only read this project. Give it the role Maintainer, or at least Developer."
        return [Finding("error", text, "rights")]
    if max(known) < MAINTAINER:
        text = "The token's user is a Developer here: it can neither freeze deployments nor push to a protected branch."
        return [Finding("warning", text, "rights")]
    return [Finding("ok", "The token's user is a Maintainer of the project.", "rights")]


def _probes(access: Access) -> list[Finding]:
    found = []
    for path, words in PROBES:
        try:
            ask_if_there(access, path, {"per_page": 1}, f"The list of {words}")
        except ProviderError as error:
            found.append(Finding("warning", f"{error} Steps about {words} will not work.", "rights"))
    return found


def _branch(access: Access) -> list[Finding]:
    try:
        branch = refs.production_branch(access)
        if not refs.head(access, branch):
            return [Finding("error", f"There is no branch {branch} in the project.", "branch")]
        found = [Finding("ok", f"The branch {branch} is there.", "branch")]
        refusals = branch_reset.refusals(access, branch)
        return [*found, *(Finding("warning", f"{text} “reset_branch” will not work.", "branch") for text in refusals)]
    except ProviderError as error:
        return [Finding("warning", str(error), "branch")]


def _merging(body: Any) -> list[Finding]:
    """Return what a merge request waits for before “merge_pull_request” works."""
    found = []
    if dig(body, "merge_trains_enabled"):
        text = "The project has merge trains: “merge_pull_request” waits until the train's checks have passed."
        found.append(Finding("warning", text, "merging"))
    elif dig(body, "only_allow_merge_if_pipeline_succeeds"):
        text = "A merge request is merged only after its pipeline has passed: “merge_pull_request” waits for that."
        found.append(Finding("warning", text, "merging"))
    if isinstance(count := dig(body, "approvals_before_merge"), int) and count:
        text = f"A merge request needs {count} approvals in GitLab before “merge_pull_request” works."
        found.append(Finding("warning", text, "approvals"))
    return found


def _variables(body: Any) -> list[Finding]:
    if dig(body, "ci_pipeline_variables_minimum_override_role") != "no_one_allowed":
        return []
    text = "Nobody may set variables of a pipeline here, so “dispatch_workflow” will not work. Choose a role at"
    return [Finding("warning", f"{text} Settings → CI/CD → Variables.", "variables")]


def _freeze(access: Access, body: Any) -> list[Finding]:
    """Say whether the pipelines respect a freeze, and name the team's own freeze periods."""
    path = str(dig(body, "ci_config_path") or ".gitlab-ci.yml")
    try:
        periods, ours = deploy_freeze.periods(access), deploy_freeze.ours(access)
        where = f"/repository/files/{quote(path, safe='')}"
        file = ask_if_there(access, where, {"ref": refs.production_branch(access)}, f"The file {path}")
        text = base64.b64decode(str(dig(file, "content") or ""))
    except (ProviderError, binascii.Error) as error:
        return [Finding("warning", f"Whether deployments can be frozen is not known: {error}", "freeze")]
    found = []
    if ours:
        found.append(Finding("warning", "Deployments are frozen by this portal just now.", "freeze"))
    for one in (each for each in periods if each not in ours):
        begins, ends, zone = (quoted(dig(one, name)) for name in ("freeze_start", "freeze_end", "cron_timezone"))
        period = f"GitLab has a freeze period of your own, {begins} to {ends} ({zone})"
        found.append(Finding("warning", f"{period}: it can hold up the deployment of a rollback too.", "freeze"))
    if text and FREEZE_VARIABLE.encode() not in text:
        missing = (
            f"{path} does not mention {FREEZE_VARIABLE}, so “freeze” holds nothing back unless an included file does."
        )
        found.append(Finding("warning", missing, "freeze"))
    return found
