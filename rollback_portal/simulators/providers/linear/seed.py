"""Seed data and connection details for the Linear simulator."""

import hashlib
import uuid
from typing import Any

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import DAY, ORGANISATIONS, Organisation

WORKFLOW_STATES = (
    ("Backlog", "backlog"),
    ("Todo", "unstarted"),
    ("In Progress", "started"),
    ("In Review", "started"),
    ("Done", "completed"),
    ("Canceled", "canceled"),
)
LABELS = ("incident", "migration")
FIRST_ISSUE_NUMBER = 11


def derive_uuid(*parts: object) -> str:
    """Return a deterministic UUID v4 derived from `parts`."""
    return str(uuid.UUID(bytes=hashlib.sha256(repr(parts).encode()).digest()[:16], version=4))


def get_api_key(organisation: Organisation) -> str:
    """Return the organisation's personal API key."""
    return f"lin_api_simulated{organisation.id_fragment.lower()}"


def get_oauth_token(organisation: Organisation) -> str:
    """Return the token of the OAuth app installed in the organisation's workspace."""
    return f"lin_oauth_simulated{organisation.id_fragment.lower()}"


def get_team_key(organisation: Organisation) -> str:
    """Return the prefix of the organisation's issue identifiers."""
    return organisation.id_fragment[:3]


def build_initial_state(epoch: float) -> State:
    """Seed one workspace per organisation, each with one team and two sample issues."""
    state: State = {
        "simulation": default_settings(
            rights="write",  # the token's permissions
            limit_status=400,  # HTTP status of a rate-limited response
            reset_in="ms",  # unit of the rate limit reset headers
            requests_left=1400,
            issue_limit=None,
            upserts_links=True,  # False makes a duplicate link an error
        ),
        "tokens": {},
        "workspaces": {},
    }
    for organisation in ORGANISATIONS:
        add_organisation(state, organisation, epoch)
    return state


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    """Add an organisation's tokens and workspace to the state."""
    state["tokens"][get_api_key(organisation)] = {"organisation": organisation.slug, "oauth": False}
    state["tokens"][get_oauth_token(organisation)] = {"organisation": organisation.slug, "oauth": True}

    slug = organisation.slug
    team_key = get_team_key(organisation)
    workflow_states = {
        derive_uuid(slug, name): {"id": derive_uuid(slug, name), "name": name, "type": state_type, "position": number}
        for number, (name, state_type) in enumerate(WORKFLOW_STATES)
    }
    workspace: dict[str, Any] = {
        "id": derive_uuid(slug),
        "name": organisation.name,
        "slug": slug,
        "url": f"https://linear.app/{slug}",
        "at": epoch - 400 * DAY,  # creation time
        "team": {"id": derive_uuid(slug, team_key), "key": team_key, "name": organisation.project_name},
        "states": workflow_states,
        "users": [_build_user(slug, "Rollback Portal", admin=True), _build_user(slug, "Technical Lead", admin=False)],
        "labels": [{"id": derive_uuid(slug, name), "name": name, "team": None} for name in LABELS],
        "issues": _build_sample_issues(slug, epoch),
        "comments": {},
        "attachments": {},
    }
    state["workspaces"][slug] = workspace


def _build_sample_issues(slug: str, epoch: float) -> dict[str, dict[str, object]]:
    """Return a workspace's initial issues by ID, created and last changed a day before `epoch`."""
    issues: dict[str, dict[str, object]] = {}
    seed_issues = (
        ("Compensate the migration of share links", "In Progress"),
        ("Share links fail after the release", "Todo"),
    )
    for number, (title, status) in enumerate(seed_issues, start=FIRST_ISSUE_NUMBER):
        issue_id = derive_uuid(slug, number)
        issues[issue_id] = {
            "id": issue_id,
            "number": number,
            "title": title,
            "state": derive_uuid(slug, status),
            "description": None,
            "priority": 2,
            "labels": [],
            "assignee": None,
            "archived": None,
            "at": epoch - DAY,
            "changed": epoch - DAY,
        }
    return issues


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return one organisation's settings, credentials and seeded objects."""
    workspace = state["workspaces"][organisation.slug]
    issues = {f"{workspace['team']['key']}-{issue['number']}": issue["title"] for issue in workspace["issues"].values()}
    return {
        "settings": {"team": workspace["team"]["key"]},
        "credentials": {"token": get_api_key(organisation)},
        "objects": {
            "issues": issues,
            "statuses": [name for name, _ in WORKFLOW_STATES],
            "team_id": workspace["team"]["id"],
        },
    }


def _build_user(slug: str, name: str, admin: bool) -> dict[str, object]:
    email = f"{name.lower().replace(' ', '-')}@{slug}.example"
    return {"id": derive_uuid(slug, name), "name": name, "email": email, "admin": admin}
