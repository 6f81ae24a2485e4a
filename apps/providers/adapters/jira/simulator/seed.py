"""The Jira projects at the first start, and how to connect to them."""

from typing import Any

from apps.providers.simulation.organisations import DAY, ORGANISATIONS, Organisation
from apps.providers.simulation.world import State, habits

# Id, names by language, category.
STATUSES = (
    ("1", {"en": "To Do", "de": "Zu erledigen"}, "new"),
    ("2", {"en": "In Progress", "de": "In Arbeit"}, "indeterminate"),
    ("3", {"en": "In Review", "de": "In Prüfung"}, "indeterminate"),
    ("4", {"en": "Done", "de": "Fertig"}, "done"),
)
KINDS = (("10", "Epic"), ("11", "Story"), ("12", "Task"), ("13", "Subtask"))
PRIORITIES = ("Highest", "High", "Medium", "Low", "Lowest")
RESOLUTIONS = ("Won't Do", "Done", "Duplicate")
FIRST_NUMBER = 11


def email(organisation: Organisation) -> str:
    """Whose API token it is."""
    return f"rollback-portal@{organisation.slug}.example"


def token(organisation: Organisation) -> str:
    """The token of an organisation: an API token in the cloud, a personal one elsewhere."""
    return f"ATATT-simulated-{organisation.slug}"


def start(epoch: float) -> State:
    """One project for every organisation; a migration to compensate and a hotfix are in it."""
    state: State = {
        "simulation": habits(
            language="en", rights="write", wants_team=False, asks_resolution=False, search_delay_seconds=0
        ),
        "tokens": {},
        "projects": {},
    }
    for organisation in ORGANISATIONS:
        add(state, organisation, epoch)
    return state


def add(state: State, organisation: Organisation, epoch: float) -> None:
    """Puts an organisation with its project into the world."""
    key = organisation.key[:3]
    state["tokens"][token(organisation)] = {"project": key, "email": email(organisation)}
    project: dict[str, Any] = {
        "id": str(10_000 + len(state["projects"])),
        "key": key,
        "name": organisation.project_name,
    }
    state["projects"][key] = {**project, "last": 0, "issues": {}}
    titles = (("Compensate the migration of share links", "2"), ("Share links fail after the release", "1"))
    for number, (title, status) in enumerate(titles, start=FIRST_NUMBER):
        made = {"number": number, "id": f"{project['id']}{number}", "summary": title, "status": status}
        about: dict[str, Any] = {"description": None, "priority": "3", "labels": [], "assignee": None, "ended": None}
        more: dict[str, Any] = {"resolution": None, "comments": [], "links": [], "at": epoch - DAY}
        state["projects"][key]["issues"][str(number)] = {**made, **about, **more}


def describe(state: State) -> dict[str, Any]:
    """Settings, credentials and objects; the first organisation's at the top."""
    each = {organisation.slug: described(state, organisation) for organisation in ORGANISATIONS}
    return {**each[ORGANISATIONS[0].slug], "organisations": each}


def described(state: State, organisation: Organisation) -> dict[str, Any]:
    """One organisation's settings, credentials and objects."""
    project = state["projects"][organisation.key[:3]]
    issues = {f"{project['key']}-{number}": one["summary"] for number, one in project["issues"].items()}
    return {
        "settings": {"project": project["key"], "email": email(organisation)},
        "credentials": {"token": token(organisation)},
        "objects": {"issues": issues},
    }
