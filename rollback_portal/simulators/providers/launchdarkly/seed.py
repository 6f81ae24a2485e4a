"""Seed data and connection details for the LaunchDarkly simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

ENVIRONMENTS = ("production", "staging")


def build_initial_state(epoch: float) -> State:
    """Seed one project with flags per organisation, named after its hosting project."""
    projects = {}
    for organisation in ORGANISATIONS:
        last_release_time = epoch - organisation.releases[-1].age
        projects[organisation.slug] = _build_project(organisation, at_ms=int(last_release_time * 1000))
    return {
        "simulation": default_settings(
            requires_approval=False,
            conflicts=0,  # how many flag updates fail with a simulated 409
            version_on_no_change=False,  # whether an update that changes nothing still increments the version
            approval_tags=[],
            role="writer",
            scheduled=[],  # the keys of flags that have a scheduled change
        ),
        "tokens": {get_token(organisation): organisation.slug for organisation in ORGANISATIONS},
        "accounts": projects,
        "audit": [],
        "requests": {},  # approval requests
    }


def get_token(organisation: Organisation) -> str:
    """Return the organisation's access token."""
    return f"api-simulated-{organisation.slug}"


def get_sdk_key(project: str, environment: str) -> str:
    """Return the SDK key with which applications read an environment's flags."""
    return f"sdk-simulated-{project}-{environment}"


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return one organisation's settings, credentials and flags."""
    flags = state["accounts"][organisation.slug]["flags"]
    return {
        "settings": {"project_key": organisation.project_name, "environment_key": "production"},
        "credentials": {"token": get_token(organisation)},
        "objects": {
            "flags": {key: flag["environments"]["production"]["on"] for key, flag in flags.items()},
            "sdk_key": get_sdk_key(organisation.project_name, "production"),
        },
    }


def add_organisation(state: State, organisation: Organisation, at_ms: int) -> None:
    """Add an organisation's token, project and flags to the state."""
    state["tokens"][get_token(organisation)] = organisation.slug
    state["accounts"][organisation.slug] = _build_project(organisation, at_ms)


def _build_project(organisation: Organisation, at_ms: int) -> dict[str, object]:
    return {
        "project": organisation.project_name,
        "flags": {key: _build_flag(organisation, key, on, at_ms) for key, on in organisation.flags.items()},
    }


def _build_flag(organisation: Organisation, key: str, on: bool, at_ms: int) -> dict[str, object]:
    """Build a boolean flag. `on` is its state in production; it is always on in the other environments."""

    def build_environment(is_on: bool) -> dict[str, object]:
        return {
            "on": is_on,
            "archived": False,
            "version": 7,
            "lastModified": at_ms,
            "offVariation": 1,  # an index into "variations"
            "fallthrough": {"variation": 0},
            "rules": [],
            "targets": [],
            "contextTargets": [],
            "prerequisites": [],
        }

    return {
        "key": key,
        "name": key.replace("-", " ").capitalize(),
        "kind": "boolean",
        "_version": 12,
        "project": organisation.project_name,
        "creationDate": at_ms - 86_400_000,  # a day earlier
        "archived": False,
        "deprecated": False,
        "temporary": True,
        "tags": ["release"],
        "variations": [
            {"_id": f"{key}-yes", "value": True, "name": "on"},
            {"_id": f"{key}-no", "value": False, "name": "off"},
        ],
        "defaults": {"onVariation": 0, "offVariation": 1},
        "environments": {name: build_environment(on if name == "production" else True) for name in ENVIRONMENTS},
    }
