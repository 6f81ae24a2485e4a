"""Lists the services that a token can access."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Any

from rollback_portal.adapters.railway.client import run_query, uses_project_token
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url

SERVICES_FRAGMENT = """
fragment Services on Environment {
  id
  name
  serviceInstances {
    edges { node { serviceId serviceName domains { customDomains { domain } serviceDomains { domain } } } }
  }
}
"""
TOKEN_QUERY = "query Token { projectToken { project { id name } environment { ...Services } } }" + SERVICES_FRAGMENT
WORKSPACES_QUERY = "query Workspaces { apiToken { workspaces { id } } }"
PROJECTS_QUERY = (
    """
query Projects($workspace: String!) {
  projects(workspaceId: $workspace, first: 100) {
    edges { node { id name environments(isEphemeral: false) { edges { node { ...Services } } } } }
  }
}
"""
    + SERVICES_FRAGMENT
)


def list_services(access: ConnectionConfig) -> list[DiscoveredResource]:
    """Return each service once for each environment that it runs in."""
    services = (
        _build_resource(project, environment, edge["node"])
        for project, environment in _iter_environments(access)
        for edge in environment["serviceInstances"]["edges"]
    )
    return list(islice(services, MAX_DISCOVERED_RESOURCES))


def _iter_environments(access: ConnectionConfig) -> Iterator[tuple[Any, Any]]:
    """Yield (project, environment) for each environment that the token can access."""
    if uses_project_token(access):
        token = run_query(access, TOKEN_QUERY, {}, "The token's project").data["projectToken"]
        yield token["project"], token["environment"]
        return

    api_token = run_query(access, WORKSPACES_QUERY, {}, "The workspaces").data["apiToken"]
    for workspace in api_token["workspaces"]:
        data = run_query(access, PROJECTS_QUERY, {"workspace": workspace["id"]}, "The projects").data
        for project_edge in data["projects"]["edges"]:
            project = project_edge["node"]
            for environment_edge in project["environments"]["edges"]:
                yield project, environment_edge["node"]


def _build_resource(project: Any, environment: Any, instance: Any) -> DiscoveredResource:
    domains = instance["domains"]
    domain = dig(domains, "customDomains", 0, "domain") or dig(domains, "serviceDomains", 0, "domain")
    return DiscoveredResource(
        name=sanitise_text(instance["serviceName"]),
        settings={"project": project["id"], "environment": environment["id"], "service": instance["serviceId"]},
        url=sanitise_url(f"https://{domain}") if domain else "",
        qualifier=sanitise_text(f"{project['name']}, {environment['name']}"),
    )
