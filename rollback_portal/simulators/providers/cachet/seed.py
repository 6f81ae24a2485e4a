"""Seed data and connection details of the Cachet simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import MOTION_MAVERICKS, ORGANISATIONS, Organisation

COMPONENT_NAMES = ("App", "API", "Share links")
ABILITIES = ["incidents.manage", "incident-updates.manage", "components.manage"]


def get_api_token(organisation: Organisation) -> str:
    """Return the organisation's API token in Sanctum's `<id>|<secret>` format."""
    return f"1|cachet-simulated-{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed a page with components for every organisation. Motion Mavericks has one open incident."""
    return {
        "simulation": default_settings(abilities=ABILITIES, subscribers=True),
        "tokens": {get_api_token(organisation): organisation.slug for organisation in ORGANISATIONS},
        "pages": {organisation.slug: _build_page(organisation, epoch) for organisation in ORGANISATIONS},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {},
        "credentials": {"token": get_api_token(organisation)},
        "objects": {
            "components": {
                component["name"]: component["id"]
                for component in state["pages"][organisation.slug]["components"].values()
            }
        },
    }


def _build_page(organisation: Organisation, epoch: float) -> dict[str, object]:
    """Seed a page with operational components (status 1). The Motion Mavericks demo also gets an open incident."""
    components = {
        str(number): {"id": number, "name": name, "description": "", "status": 1, "order": number, "enabled": True}
        for number, name in enumerate(COMPONENT_NAMES, start=1)
    }
    incidents: dict[str, object] = {}
    if organisation is MOTION_MAVERICKS:
        incidents["1"] = {
            "id": 1,
            "guid": "6f1c9a52-0001-4c1e-9d3a-0c5a8f7b2e11",
            "name": "Digests are late",
            "status": 1,  # investigating
            "message": "We are investigating this issue.",
            "visible": True,
            "stickied": False,
            "notifications": True,
            "at": epoch - 3600,
            "components": {"1": 2},  # component 1 has status 2, "Performance issues"
            "meta": {},
            "updates": [],
        }
    return {"organisation": organisation.slug, "components": components, "incidents": incidents, "mails": 0}
