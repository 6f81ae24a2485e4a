"""Allowlist of the database queries in an organisation's published playbooks."""

from __future__ import annotations

from apps.accounts.permissions import Principal
from apps.playbooks.library import iter_published_strings
from apps.providers import permissions
from apps.timeline.isolation.foreign_keys import OrganisationRow
from rollback_portal.sdk.contract import ActionCall, Provider


def get_query_denial_reason(owner: OrganisationRow, provider: Provider, call: ActionCall, *, by: Principal) -> str:
    """Return why the database queries in `call` may not be run manually, or an empty string if they may.

    An arbitrary query could read every row, so it must appear in a published playbook and `by` needs the query
    permission. `owner` is the row, such as a connection, that determines the organisation.
    """
    queries = {query.strip() for query in provider.list_queries(call)}
    if not queries:
        return ""
    if not permissions.may_query(by, owner):
        return "The query was not run because you do not have permission to query databases manually."
    published_queries = {query.strip() for query in iter_published_strings(owner.organisation_id)}
    if queries.issubset(published_queries):
        return ""
    return "The query was not run because it is not in a published playbook. Publish the playbook first."
