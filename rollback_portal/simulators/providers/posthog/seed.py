"""Seed data for the PostHog simulator: one project per organisation, with release annotations and flags."""

from datetime import UTC, datetime

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

FIRST_PROJECT_ID = 41001
SCOPES = ["query:read", "annotation:read", "annotation:write", "feature_flag:read", "feature_flag:write"]


def get_api_key(organisation: Organisation) -> str:
    """Return the organisation's personal API key."""
    return f"phx_simulated_{organisation.slug}"


def get_project_token(organisation: Organisation) -> str:
    """Return the public token of the organisation's project."""
    return f"phc_simulated_{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed one project per organisation."""
    projects = {}
    project_by_key = {}
    project_by_token = {}
    for project_number, organisation in enumerate(ORGANISATIONS, start=FIRST_PROJECT_ID):
        project_id = str(project_number)
        project_by_key[get_api_key(organisation)] = project_id
        project_by_token[get_project_token(organisation)] = project_id
        promoted_releases = [release for release in organisation.releases if release.state == "PROMOTED"]
        release_annotations = [
            build_annotation(index, release.version, epoch - release.age)
            for index, release in enumerate(promoted_releases, start=1)
        ]
        projects[project_id] = {
            "slug": organisation.slug,
            "name": organisation.project_name,
            "annotations": release_annotations,
            "flags": {
                name: {"id": flag_id, "active": active}
                for flag_id, (name, active) in enumerate(organisation.flags.items(), start=900)  # arbitrary IDs
            },
            "captured": 0,  # the number of events received
        }
    return {
        "simulation": default_settings(async_queries=False, cached=False, scopes=SCOPES, page=100),
        "keys": project_by_key,  # personal API keys, for the private API
        "tokens": project_by_token,  # public project tokens, for events and flag evaluation
        "projects": projects,
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    project_id = state["keys"][get_api_key(organisation)]
    project = state["projects"][project_id]
    return {
        "settings": {"project_id": project_id},
        "credentials": {"api_key": get_api_key(organisation)},
        "objects": {
            "project_token": get_project_token(organisation),
            "annotations": [annotation["content"] for annotation in project["annotations"]],
            "flags": list(organisation.flags),
        },
    }


def format_timestamp(epoch_seconds: float) -> str:
    """Format epoch seconds as PostHog does: ISO 8601 in UTC, with microseconds."""
    return datetime.fromtimestamp(epoch_seconds, UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def build_annotation(annotation_id: int, content: str, timestamp: float, **overrides: object) -> dict[str, object]:
    """Build an annotation record, which is also its API representation."""
    return {
        "id": annotation_id,
        "content": content,
        "date_marker": format_timestamp(timestamp),
        "creation_type": "USR",
        "dashboard_item": None,
        "dashboard_name": None,
        "insight_short_id": None,
        "insight_name": None,
        "created_by": None,
        "created_at": format_timestamp(timestamp),
        "updated_at": format_timestamp(timestamp),
        "deleted": False,
        "scope": "project",
        **overrides,
    }
