"""Look up Linear issues, comments, links, teams, statuses, labels and users."""

from __future__ import annotations

import re
from typing import Any

from rollback_portal.adapters.linear.client import NOT_FOUND_RE, run_query
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items

ISSUE_QUERY = (
    "query Issue($id: String!) { issue(id: $id) { id identifier title url archivedAt"
    " state { id name type } team { id key } } }"
)
COMMENT_QUERY = "query Comment($id: String!) { comment(id: $id) { id url body } }"
LINKS_QUERY = (
    "query Links($id: String!, $after: String) { issue(id: $id) { id identifier"
    " attachments(first: 50, after: $after) { nodes { id url title } pageInfo { hasNextPage endCursor } } } }"
)
TEAM_BY_KEY_QUERY = (
    "query Teams($key: String!) { teams(first: 2, filter: { key: { eq: $key } }) { nodes { id key name } } }"
)
TEAM_BY_ID_QUERY = "query Team($id: String!) { team(id: $id) { id key name } }"
STATES_QUERY = (
    "query States($id: String!, $after: String) { team(id: $id) { id key"
    " states(first: 50, after: $after) { nodes { id name type } pageInfo { hasNextPage endCursor } } } }"
)
LABELS_QUERY = (
    "query Labels($name: String!) { issueLabels(first: 10, filter: { name: { eqIgnoreCase: $name } })"
    " { nodes { id name team { id } } } }"
)
USERS_QUERY = (
    "query Users($email: String!) { users(first: 2, filter: { email: { eqIgnoreCase: $email } }) { nodes { id } } }"
)
UUID_RE = re.compile(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\Z")
IDENTIFIER_RE = re.compile(r"[A-Za-z0-9]{1,12}-[1-9][0-9]{0,8}\Z")
MAX_PAGES = 10


def validate_issue_reference(reference: object) -> str:
    """Return an error message if `reference` is neither an issue identifier nor a UUID, or ""."""
    if UUID_RE.match(str(reference)) or IDENTIFIER_RE.match(str(reference)):
        return ""
    return f"Invalid Linear issue “{sanitise_text(reference)}”: expected an identifier such as PP-12, or an ID."


def get_issue(access: ConnectionConfig, name: str) -> Any:
    """Fetch an issue by identifier or ID. Raises AccessDeniedError if it does not exist."""
    issue = dig(run_query(access, ISSUE_QUERY, {"id": name}, f"Issue {name}"), "issue")
    if issue is None:
        raise AccessDeniedError(f"Issue {name} not found in Linear, or the token does not have access to it.")
    if not isinstance(dig(issue, "id"), str) or not isinstance(dig(issue, "state", "name"), str):
        raise ProviderError("Linear returned an invalid issue.")
    return issue


def find_by_id(access: ConnectionConfig, kind: str, entity_id: str) -> object:
    """Return the issue or comment with this client-generated ID, or None. Raises ProviderError.

    Linear does not document how it reports a missing object, so both an input error and null are handled.
    """
    query = {"issue": ISSUE_QUERY, "comment": COMMENT_QUERY}[kind]
    try:
        entity = dig(run_query(access, query, {"id": entity_id}, f"This step's {kind}"), kind)
    except AccessDeniedError as error:
        if error.cause and NOT_FOUND_RE.search(error.cause.provider_message):
            return None
        raise
    if entity is not None and dig(entity, "id") != entity_id:
        raise ProviderError(f"Linear returned a different {kind} from the one requested.")
    return entity


def find_link(access: ConnectionConfig, name: str, url: str) -> object:
    """Return the issue's attachment with this URL, or None. Raises ProviderError."""
    for attachment in _fetch_all_nodes(access, LINKS_QUERY, name, "issue", "attachments", f"The links on issue {name}"):
        if dig(attachment, "url") == url:
            return attachment
    return None


def resolve_status(access: ConnectionConfig, team_id: str, name: str) -> Any:
    """Return the team's status by name or ID. Raises AccessDeniedError unless exactly one matches."""
    statuses = _fetch_all_nodes(
        access, STATES_QUERY, team_id, parent_field="team", connection_field="states", subject="The team's statuses"
    )
    matches = [
        status
        for status in statuses
        if name == dig(status, "id") or name.casefold() == str(dig(status, "name")).casefold()
    ]
    if len(matches) != 1:
        available = ", ".join(sanitise_text(dig(status, "name")) for status in statuses)
        problem = "multiple statuses" if matches else "no status"
        raise AccessDeniedError(
            f"The team has {problem} named “{sanitise_text(name)}”. Available statuses: {available}."
        )
    return matches[0]


def get_team(access: ConnectionConfig) -> Any:
    """Fetch the connection's team by key or ID. Raises AccessDeniedError if it does not exist."""
    key_or_id = access.settings.get("team", "").strip()
    if UUID_RE.match(key_or_id):
        data = run_query(access, TEAM_BY_ID_QUERY, {"id": key_or_id}, "The team")
        team = dig(data, "team")
    else:
        data = run_query(access, TEAM_BY_KEY_QUERY, {"key": key_or_id.upper()}, f"Team {sanitise_text(key_or_id)}")
        nodes = dig(data, "teams", "nodes")
        if not isinstance(nodes, list):
            raise ProviderError("Linear returned an invalid team list.")
        team = nodes[0] if nodes else None

    if not isinstance(dig(team, "id"), str):
        raise AccessDeniedError(
            f"Team “{sanitise_text(key_or_id)}” not found in Linear, or the token does not have access to it."
        )
    return team


def get_label_id(access: ConnectionConfig, team_id: str, name: str) -> str:
    """Return the ID of a team or workspace label. Raises AccessDeniedError if it does not exist."""
    data = run_query(access, LABELS_QUERY, {"name": name}, f"Label {sanitise_text(name)}")
    nodes = dig(data, "issueLabels", "nodes") or []
    matches = [label for label in nodes if dig(label, "team", "id") in (team_id, None)]  # workspace labels have no team
    if not matches:
        raise AccessDeniedError(f"Label “{sanitise_text(name)}” not found for this Linear team.")
    return str(dig(matches, 0, "id"))


def get_user_id(access: ConnectionConfig, email: str) -> str:
    """Return the ID of the user with this email. Raises AccessDeniedError if there is none."""
    nodes = dig(run_query(access, USERS_QUERY, {"email": email}, "The user"), "users", "nodes") or []
    if not nodes:
        raise AccessDeniedError(f"No Linear user found with the email address {sanitise_text(email)}.")
    return str(dig(nodes, 0, "id"))


def _fetch_all_nodes(
    access: ConnectionConfig, query: str, parent_id: str, parent_field: str, connection_field: str, subject: str
) -> list[object]:
    """Fetch every page of a GraphQL connection. Raises AccessDeniedError if its parent is missing."""

    def fetch_page(cursor: str | None) -> Page[object, str | None]:
        parent = dig(run_query(access, query, {"id": parent_id, "after": cursor}, subject), parent_field)
        if parent is None:
            raise AccessDeniedError(
                f"{subject} could not be read: Linear returned no results, or the token does not have access."
            )
        nodes = dig(parent, connection_field, "nodes")
        if not isinstance(nodes, list):
            raise ProviderError(f"{subject} could not be read: expected a list in Linear's response.")
        page_info = dig(parent, connection_field, "pageInfo")
        return Page(nodes, dig(page_info, "endCursor") if dig(page_info, "hasNextPage") else None)

    limit_error = f"{subject} could not be read in full: the limit is {MAX_PAGES} pages."
    return list(iter_items(fetch_page, start=None, max_pages=MAX_PAGES, limit_error=limit_error))
