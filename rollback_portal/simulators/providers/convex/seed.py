"""Seed data and connection details of the Convex simulator."""

from typing import Any, NotRequired, TypedDict

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

NANOSECONDS_PER_SECOND = 1_000_000_000
OLD_SNAPSHOT_NS = 1_772_330_400 * NANOSECONDS_PER_SECOND  # 2026-03-01 02:00 UTC, before the bad release; a fixed ID
RECENT_SNAPSHOT_AGE_SECONDS = 300  # at seed time
DASHBOARD_BACKUP_AGE_SECONDS = 6 * 3600
# The permissions that the README asks for.
KEY_OPERATIONS = [
    "ViewData",
    "ViewBackups",
    "CreateBackups",
    "DownloadBackups",
    "ImportBackups",
    "PauseDeployment",
    "UnpauseDeployment",
]
USER_COUNT = 5


class Deployment(TypedDict):
    name: str
    organisation: str
    repository: str
    commit: str
    known: list[str]  # the commits that its pipeline can deploy
    tables: dict[str, list[dict[str, object]]]
    exports: list[dict[str, Any]]
    imports: list[dict[str, Any]]
    deploys: list[dict[str, Any]]
    broken: list[str]  # function names
    paused: NotRequired[bool]
    exceeds_usage_limit: NotRequired[bool]
    variables: NotRequired[dict[str, str]]


def get_deploy_key(organisation: Organisation) -> str:
    """Return the deploy key of the organisation's production deployment."""
    return f"prod:{get_deployment_name(organisation)}|simulated-{organisation.slug}-key"


def get_pipeline_token(organisation: Organisation) -> str:
    """Return the token that may dispatch the organisation's workflows."""
    return f"github_pat_simulated_{organisation.slug}"


def get_deployment_name(organisation: Organisation) -> str:
    return f"happy-{organisation.slug}-101"


def get_repository_name(organisation: Organisation) -> str:
    """Return the repository that holds the deploy workflow."""
    return f"{organisation.slug}/{organisation.project_name}"


def build_document(name: str) -> dict[str, object]:
    return {"_id": f"k17{name}", "_creationTime": 1_750_000_000_000.0, "name": name}


def build_initial_state(epoch: float) -> State:
    """Seed each organisation's deployment at its latest release, with two dashboard backups and a recent export."""
    return {
        "simulation": default_settings(
            failed_status=200,  # the HTTP status of a function call that throws
            export_seconds=20,
            import_seconds=20,
            deploy_seconds=45,
            deploy_fails=False,
            parse_fails=False,
            key_operations=KEY_OPERATIONS,
        ),
        "keys": {get_deploy_key(organisation): organisation.slug for organisation in ORGANISATIONS},
        "pipeline_tokens": {get_pipeline_token(organisation): organisation.slug for organisation in ORGANISATIONS},
        "deployments": {organisation.slug: _build_deployment(organisation, epoch) for organisation in ORGANISATIONS},
        "uploads": {},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    deployment = state["deployments"][organisation.slug]
    return {
        "settings": {
            "deployment": get_deployment_name(organisation),
            "version_query": "version:current",
            "pipeline": f"{get_repository_name(organisation)}/deploy-convex.yml",
            "pipeline_ref": "main",
        },
        "credentials": {
            "deploy_key": get_deploy_key(organisation),
            "pipeline_token": get_pipeline_token(organisation),
        },
        "objects": {
            "functions": ["version:current", "users:getUserByClerkId", "users:count"],
            "snapshots": [deployment["exports"][0]["name"]],
            "commits": {release.version: release.commit for release in organisation.releases},
        },
    }


def _build_deployment(organisation: Organisation, epoch: float) -> Deployment:
    tables = {
        "users": [build_document(f"user{index}") for index in range(USER_COUNT)],
        "memberships": [build_document(f"m{index}") for index in range(3)],
    }
    return {
        "name": get_deployment_name(organisation),
        "organisation": organisation.slug,
        "repository": get_repository_name(organisation),
        "commit": organisation.releases[-1].commit,
        "known": [release.commit for release in organisation.releases],  # the commits that can be deployed
        "tables": {name: list(rows) for name, rows in tables.items()},
        "exports": [
            _build_export(OLD_SNAPSHOT_NS, tables, "cloudBackup"),
            _build_export(int(epoch - DASHBOARD_BACKUP_AGE_SECONDS) * NANOSECONDS_PER_SECOND, tables, "cloudBackup"),
            _build_export(int(epoch - RECENT_SNAPSHOT_AGE_SECONDS) * NANOSECONDS_PER_SECOND, tables, "snapshotExport"),
        ],
        "imports": [],
        "deploys": [],
        "broken": [],  # the names of functions that are set to throw an error
    }


def _build_export(timestamp_ns: int, tables: dict[str, Any], requestor: str) -> dict[str, object]:
    created_at = timestamp_ns // NANOSECONDS_PER_SECOND
    return {
        "name": str(timestamp_ns),
        "requestor": requestor,
        "requested": created_at,
        "due": created_at,
        "state": "completed",
        "tables": tables,
    }
