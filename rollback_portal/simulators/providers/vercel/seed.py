"""Seed data and connection details for the Vercel simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation, Release
from rollback_portal.simulators.shared.vercel_records import Deployment, Project

from . import seed_variables

BUILD_MS = 95_000  # push to ready, typical of a small Next.js project
PROJECT_AGE_SECONDS = 400 * 86_400


def build_initial_state(epoch: float) -> State:
    """Create the team, project, deployments and aliases of every organisation."""
    state: State = {
        "simulation": default_settings(
            propagation_seconds=6,  # how long a rollback or promotion takes to move all aliases
            edge_delay_seconds=1,  # how long a moved alias still serves its previous deployment
            plan="hobby",
            repeat="conflict",  # switching to the live deployment returns 409; any other value skips the job
            job_ends=True,  # False makes a rollback or promotion hang
            failing_aliases=[],
            flip_auto_assign=False,  # whether a rollback turns off `autoAssignCustomDomains`
            rolling_release=False,
            release_stages=[],
            rights="full",  # the token's access level
            token_days=90,  # until the token expires
            build_seconds=5,
            redeploy_env="current",  # a redeployment gets the "current" or the "original" variables
            env_page=100,  # page size
            deployments_page=100,  # page size
            sensitive_in_pull="empty",  # pulled sensitive variables are "empty" or "absent"
            sensitive_policy="off",  # "on" allows only sensitive variables
            tells_deployment_env=False,  # whether a finished deployment's values can be read
            hides_production_env=False,
            cron_paths=[],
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
    """Build the stored record of a seeded release, whose build finished at `live_ms` (epoch milliseconds)."""
    is_production = release.state != "PREVIEW"
    # Vercel's substate is PROMOTED for a production build that has gone live, and STAGED for one that has not.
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
    # Joining again resets a project, which must not look like a change to its variables.
    first_joined_at = state.setdefault("joined_at", {}).setdefault(organisation.slug, epoch)
    project = _build_project(organisation, first_joined_at)
    state["projects"][organisation.project] = project

    # Every domain points to the last release that was promoted.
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
            "before": None,  # the deployment that the alias pointed to previously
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
        "job": None,  # the latest rollback or promotion
        "pinned": False,  # set by a rollback, to stop new deployments from going live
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
