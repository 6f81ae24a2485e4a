"""Read a project's live routing rules and its unpublished draft."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.adapters.vercel import client
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig

Rule = Mapping[str, object]


@dataclass(frozen=True)
class RoutingRules:
    """The live rules, and the rules of the unpublished draft (None if there is no draft)."""

    live: Sequence[Rule]
    draft: Sequence[Rule] | None
    draft_id: str = ""


def fetch_rules(access: ConnectionConfig) -> RoutingRules:
    """Return the live and draft rules. Without a live version, no rules are live. Raises ProviderError."""
    path = f"/v1/projects/{client.get_project_segment(access)}/routes/versions"
    response = API.read(access, path, client.get_team_query(access))
    versions = dig(response.json(), "versions") if response.ok else None
    if not isinstance(versions, list):
        raise API.build_read_error(access, response, "The routing rules")
    live_id = _find_version_id(versions, "isLive")
    draft_id = _find_version_id(versions, "isStaging")
    live_rules = _fetch_version_rules(access, live_id) if live_id else ()
    draft_rules = _fetch_version_rules(access, draft_id) if draft_id else None
    return RoutingRules(live_rules, draft_rules, draft_id)


def _find_version_id(versions: list[object], flag: str) -> str:
    """Return the ID of the first version that has `flag` set, or an empty string."""
    for version in versions:
        if dig(version, flag):
            return str(dig(version, "id"))
    return ""


def _fetch_version_rules(access: ConnectionConfig, version_id: str) -> Sequence[Rule]:
    path = f"/v1/projects/{client.get_project_segment(access)}/routes"
    response = API.read(access, path, {"versionId": version_id, **client.get_team_query(access)})
    rules = dig(response.json(), "routes") if response.ok else None
    if not isinstance(rules, list):
        raise API.build_read_error(access, response, "The routing rules")
    return [rule for rule in rules if isinstance(rule, dict)]
