"""Seed data and connection details for the Statuspage simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import MOTION_MAVERICKS, ORGANISATIONS, Organisation
from rollback_portal.simulators.shared.timestamps import format_iso_millis

OPEN_INCIDENT_ID = "inc000000001"
COMPONENT_NAMES = ("App", "API", "Share links")


def get_api_key(organisation: Organisation) -> str:
    return f"statuspage-simulated-{organisation.slug}"


def get_page_id(organisation: Organisation) -> str:
    """Return an organisation's page ID: twelve alphanumeric characters, as on Statuspage."""
    return f"page{organisation.id_fragment.lower():x<8.8}"


def build_initial_state(epoch: float) -> State:
    """Create a page with components for every organisation."""
    return {
        # By default there is no rate limit (0). `limit_status` is the HTTP status for exceeding one.
        "simulation": default_settings(requests_a_minute=0, limit_status=420, resolve_resets=False, error_lists=False),
        "keys": {get_api_key(organisation): organisation.slug for organisation in ORGANISATIONS},
        "pages": {organisation.slug: _build_page(organisation, epoch) for organisation in ORGANISATIONS},
        "requests": {},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    components = state["pages"][organisation.slug]["components"].values()
    return {
        "settings": {"page_id": get_page_id(organisation)},
        "credentials": {"api_key": get_api_key(organisation)},
        "objects": {"components": {component["name"]: component["id"] for component in components}},
    }


def _build_page(organisation: Organisation, epoch: float) -> dict[str, object]:
    id_suffix = organisation.id_fragment.lower()[:7].ljust(7, "x")  # makes the IDs twelve characters long
    components = {}
    for number, name in enumerate(COMPONENT_NAMES, start=1):
        component_id = f"comp{number}{id_suffix}"
        components[component_id] = {
            "id": component_id,
            "page_id": get_page_id(organisation),
            "name": name,
            "status": "operational",
            "position": number,
            "group": False,
            "showcase": True,
        }
    first_component_id = next(iter(components))
    return {
        "id": get_page_id(organisation),
        "name": f"{organisation.name} Status",
        "domain": f"status.{organisation.slug}.example",
        "components": components,
        "incidents": _build_open_incidents(organisation, first_component_id, epoch),
        "mails": 0,  # the number of emails sent to subscribers
    }


def _build_open_incidents(organisation: Organisation, component_id: str, epoch: float) -> dict[str, object]:
    """Return the seeded incidents by ID. Only the Motion Mavericks demo organisation has one, with Jira metadata."""
    if organisation is not MOTION_MAVERICKS:
        return {}
    timestamp = format_iso_millis(epoch - 3600)
    update = {
        "id": f"{OPEN_INCIDENT_ID}u1",
        "incident_id": OPEN_INCIDENT_ID,
        "status": "investigating",
        "body": "We are investigating this issue.",
        "created_at": timestamp,
        "display_at": timestamp,
        "deliver_notifications": True,
        "affected_components": None,
    }
    incident = {
        "id": OPEN_INCIDENT_ID,
        "page_id": get_page_id(organisation),
        "name": "Digests are late",
        "status": "investigating",
        "impact_override": "minor",
        "created_at": timestamp,
        "updated_at": timestamp,
        "monitoring_at": None,
        "resolved_at": None,
        "shortlink": f"https://stspg.example/{OPEN_INCIDENT_ID}",
        "metadata": {"jira": {"issue_id": "OPS-7"}},
        "component_ids": [component_id],
        "incident_updates": [update],
    }
    return {OPEN_INCIDENT_ID: incident}
