"""Seed data and connection details for the Vercel simulator."""

from apps.providers.simulation.organisations import ORGANISATIONS, Organisation, Release
from apps.providers.simulation.vercel_records import Deployment, Project
from apps.providers.simulation.world import ConnectionDetails, State, default_settings

from . import seed_variables

BUILD_MS = 95_000  # push to ready, typical of a small Next.js project
PROJECT_AGE_SECONDS = 400 * 86_400


def build_initial_state(epoch: float) -> State:
    """Create the team, project, deployments and aliases of every organisation."""
    state: State = {
        "simulation": default_settings(
            propagation_seconds=6,
            edge_delay_seconds=1,
            plan="pro",
            repeat="conflict",
            job_ends=True,
            failing_aliases=[],
            flip_auto_assign=False,
            rolling_release=False,
            release_stages=[],
            rights="full",
            token_days=90,
            build_seconds=5,
            redeploy_env="current",
            env_page=100,
            deployments_page=100,
            sensitive_in_pull="empty",
            sensitive_policy="off",
            tells_deployment_env=True,
        ),
        "teams": {},
        "tokens": {},
        "projects": {},
        "deployments": {},
        "webhooks": [],
        "events": [],
    }
    for organisation in ORGANISATIONS:
        add_organisation(state, organisation, epoch)
    return state


def get_access_token(organisation: Organisation) -> str:
    """Return the team's access token. The Vercel CLI only accepts letters, digits and `_`."""
    return f"vercel_simulated_{organisation.slug.replace('-', '_')}"


def build_deployment(project: Project, release: Release, live_ms: int, *, ready_state: str = "READY") -> Deployment:
    """Build an internal deployment record. The serializers convert it to the API format."""
    is_production = release.state != "PREVIEW"
    substate = release.state if release.state in ("PROMOTED", "STAGED") else None
    label = release.deployment.removeprefix("dpl_").lower()
    return {
        "id": release.deployment,
        "name": project["name"],
        "project": project["id"],
        "team": project["accountId"],
        "url": f"{project['name']}-{label}.vercel.example",
        "version": release.version,
        "commit": release.commit,
        "author": release.author,
        "message": release.message,
        "broken": release.broken,
        "target": "production" if is_production else None,
        "created": live_ms - BUILD_MS,
        "ready": live_ms,
        "state": "ERROR" if release.state == "ERROR" else ready_state,
        "substate": substate,
        "promoted_at": live_ms if substate == "PROMOTED" else None,
        "removed": False,
        "meta": {},
        "env": {},
    }


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    """Add an organisation's team, project, deployments and aliases to the state."""
    state["teams"][organisation.team] = {
        "id": organisation.team,
        "slug": organisation.slug,
        "name": organisation.name,
        "user": f"user_{organisation.id_fragment.lower()}",
    }
    state["tokens"][get_access_token(organisation)] = organisation.team
    project = _build_project(organisation, epoch)
    state["projects"][organisation.project] = project

    live_deployment_id = None
    promoted_ms = 0
    for release in organisation.releases:
        live_ms = int((epoch - release.age) * 1000)
        deployment = build_deployment(project, release, live_ms)
        deployment["env"] = seed_variables.build_deployment_variables(project, release)
        state["deployments"][release.deployment] = deployment
        if release.state == "PROMOTED":
            live_deployment_id = release.deployment
            promoted_ms = live_ms

    for number, domain in enumerate(organisation.domains, start=1):
        project["aliases"][domain] = {
            "uid": f"als_{organisation.id_fragment.lower()}{number}",
            "deployment": live_deployment_id,
            "before": None,
            "moved_at": promoted_ms,
        }


def _build_project(organisation: Organisation, epoch: float) -> Project:
    created_ms = int((epoch - PROJECT_AGE_SECONDS) * 1000)
    return {
        "id": organisation.project,
        "name": organisation.project_name,
        "accountId": organisation.team,
        "createdAt": created_ms,
        "aliases": {},
        "others": {},  # non-production aliases
        "job": None,
        "pinned": False,
        "rollbackDescription": None,
        "autoAssignCustomDomains": True,
        "paused": False,
        "env": seed_variables.build_project_variables(organisation, created_ms, epoch),
        "routes": [],
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return one organisation's settings, credentials and objects."""
    project = state["projects"][organisation.project]
    fields = (
        "id",
        "version",
        "commit",
        "author",
        "message",
        "state",
        "substate",
        "target",
        "promoted_at",
        "url",
        "broken",
    )
    deployments = [
        {name: deployment[name] for name in fields}
        for deployment in state["deployments"].values()
        if deployment["project"] == organisation.project
    ]
    return {
        "settings": {"project_id": organisation.project, "team_id": organisation.team},
        "credentials": {"token": get_access_token(organisation)},
        "objects": {
            "project": {"id": project["id"], "name": project["name"]},
            "deployments": deployments,
            "aliases": {alias: entry["deployment"] for alias, entry in project["aliases"].items()},
        },
    }
