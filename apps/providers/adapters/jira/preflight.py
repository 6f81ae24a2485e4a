"""Ask Jira, before anybody depends on it, for what could stop a step. Reads only."""

from __future__ import annotations

from apps.providers.adapters.jira import fields
from apps.providers.adapters.jira.client import ask, is_cloud
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

RIGHTS = {
    "CREATE_ISSUES": "make issues",
    "ADD_COMMENTS": "comment",
    "LINK_ISSUES": "link issues",
    "TRANSITION_ISSUES": "change a status",
}


def findings(access: Access) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing."""
    edition = "Jira Cloud" if is_cloud(access) else "a Jira Data Center"
    try:
        person = ask(access, "/myself", what="Who the token belongs to")
    except ProviderError as error:
        other = "leave the e-mail address empty for a Data Center" if is_cloud(access) else "the cloud wants one"
        return [Finding("error", f"{error} This was asked as {edition}: {other}.", "sign-in")]
    found = [Finding("ok", f"Signed in to {edition} as {quoted(dig(person, 'displayName'))}.", "sign-in")]
    try:
        key = fields.project_key(access)
        project = ask(access, f"/project/{key}", what=f"The project {key}")
        names = {"id": str(dig(project, "id") or ""), "project": str(dig(project, "key") or "")}
        found.append(Finding("ok", f"The project {quoted(dig(project, 'name'))} ({key}) is there.", "project", names))
    except ProviderError as error:
        return [*found, Finding("error", str(error), "project")]
    return [*found, *_rights(access, key), *_issue(access, key)]


def _rights(access: Access, key: str) -> list[Finding]:
    try:
        asked = {"projectKey": key, "permissions": ",".join(RIGHTS) if is_cloud(access) else None}
        told = dig(ask(access, "/mypermissions", asked, "The rights in the project"), "permissions")
    except ProviderError as error:
        return [Finding("warning", str(error), "rights")]
    lacking = [words for name, words in RIGHTS.items() if dig(told, name, "havePermission") is False]
    if not lacking:
        return [Finding("ok", "The token may do all that the steps need.", "rights")]
    return [Finding("warning", f"The token's user may not {', '.join(lacking)} in {key}.", "rights")]


def _issue(access: Access, key: str) -> list[Finding]:
    """Say what kind of issue is made, and what the project wants for it that nobody has entered."""
    try:
        kind = fields.kind_of_issue(access)
        missing = kind.missing(fields.own(access, kind))
    except ProviderError as error:
        return [Finding("error", str(error), "issue-type")]
    if missing:
        text = f"{key} wants more of a {kind.name}: {', '.join(missing)}. Enter it as “fields” in the connection."
        return [Finding("error", text, "fields")]
    return [Finding("ok", f"A new issue is a {kind.name}.", "issue-type")]
