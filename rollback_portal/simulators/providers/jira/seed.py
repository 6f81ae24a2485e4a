"""Seed data and connection details for the Jira simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import DAY, ORGANISATIONS, Organisation

# (ID, names by language, category)
STATUSES = (
    ("1", {"en": "To Do", "de": "Zu erledigen"}, "new"),
    ("2", {"en": "In Progress", "de": "In Arbeit"}, "indeterminate"),
    ("3", {"en": "In Review", "de": "In Prüfung"}, "indeterminate"),
    ("4", {"en": "Done", "de": "Fertig"}, "done"),
    ("5", {"en": "Cancelled", "de": "Cancelled"}, "done"),  # custom statuses are not translated
)
ISSUE_TYPES = (("10", "Epic"), ("11", "Story"), ("12", "Task"), ("13", "Subtask"))
PRIORITIES = ("Highest", "High", "Medium", "Low", "Lowest")
RESOLUTIONS = ("Won't Do", "Done", "Duplicate")
FIRST_ISSUE_NUMBER = 11


def get_email(organisation: Organisation) -> str:
    """Return the email of the API token's owner."""
    return f"rollback-portal@{organisation.slug}.example"


def get_token(organisation: Organisation) -> str:
    """Return the organisation's token, valid as a Cloud API token and as a personal access token."""
    return f"ATATT-simulated-{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed one project per organisation, with a compensating migration issue and a hotfix issue."""
    state: State = {
        "simulation": default_settings(
            language="en",
            rights="write",  # the token's permissions
            wants_team=False,  # whether a new issue requires the Team field
            required_fields=[],
            asks_resolution=False,  # whether closing an issue requires a resolution
            search_delay_seconds=0,
        ),
        "tokens": {},
        "projects": {},
    }
    for organisation in ORGANISATIONS:
        add_organisation(state, organisation, epoch)
    return state


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    """Add an organisation's token and project to the state."""
    project_key = organisation.id_fragment[:3]
    state["tokens"][get_token(organisation)] = {"project": project_key, "email": get_email(organisation)}
    project_id = str(10_000 + len(state["projects"]))
    issues: dict[str, dict[str, object]] = {}
    seed_issues = (("Compensate the migration of share links", "2"), ("Share links fail after the release", "1"))
    for number, (title, status_id) in enumerate(seed_issues, start=FIRST_ISSUE_NUMBER):
        issues[str(number)] = {
            "number": number,
            "id": f"{project_id}{number}",
            "summary": title,
            "status": status_id,
            "description": None,
            "priority": "3",  # Medium
            "labels": [],
            "assignee": None,
            "ended": None,  # resolution time
            "resolution": None,
            "comments": [],
            "links": [],
            "at": epoch - DAY,  # creation time
        }
    state["projects"][project_key] = {
        "id": project_id,
        "key": project_key,
        "name": organisation.project_name,
        "last": 0,
        "issues": issues,
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return one organisation's settings, credentials and seeded objects."""
    project_key = organisation.id_fragment[:3]
    project = state["projects"][project_key]
    issues = {f"{project['key']}-{number}": issue["summary"] for number, issue in project["issues"].items()}
    return {
        "settings": {"project": project["key"], "email": get_email(organisation)},
        "credentials": {"token": get_token(organisation)},
        "objects": {"issues": issues},
    }
