"""Allowlist of the database queries in an organisation's published playbooks.

The playbooks app registers the source of these queries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from uuid import UUID

from apps.accounts.actors import Principal
from apps.core.hooks import RequiredHook
from apps.providers import permissions
from apps.timeline.isolation.foreign_keys import OrganisationRow
from rollback_portal.sdk.contract import ActionCall, Provider

QuerySource = Callable[[UUID], Iterable[str]]
_query_source: RequiredHook[QuerySource] = RequiredHook("query source")


def register_query_source(source: QuerySource) -> None:
    """Register the function that lists an organisation's published queries. Call it once, from ready()."""
    _query_source.set(source)


def get_query_denial_reason(owner: OrganisationRow, provider: Provider, call: ActionCall, *, by: Principal) -> str:
    """Return why a manual query may not run in the owner's organisation, or an empty string.

    An arbitrary query could read every row, so it must appear in a published playbook and `by` needs the query
    permission.
    """
    queries = {query.strip() for query in provider.list_queries(call)}
    if queries and not permissions.may_ask(by, owner):
        return "The query was not run because you do not have permission to query databases manually."
    if not queries:
        return ""
    list_published = _query_source.get()
    published_queries = {query.strip() for query in list_published(owner.organisation_id)}
    if queries <= published_queries:
        return ""
    return "The query was not run because it is not in a published playbook. Publish the playbook first."
