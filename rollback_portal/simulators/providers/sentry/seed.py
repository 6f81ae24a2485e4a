"""Seed data for the Sentry simulator: an organisation and project per customer, with promoted releases."""

from zlib import crc32

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .envelopes import get_public_key

SCOPES = ["org:read", "project:releases"]  # the scopes listed in the README


def get_token(organisation: Organisation) -> str:
    """Return the token of the organisation's internal integration."""
    return f"sntrys_simulated_{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed every promoted release with its deploy."""
    return {
        "simulation": default_settings(
            dropped_percent=0,  # of error events
            dropped_span_percent=0,
            client_error_percent=3,  # of requests
            sample_rate=1.0,  # of traces
            incomplete_minutes=1,  # how much recent data is marked as incomplete
            traces=True,  # whether tracing is enabled
            statuses=True,  # whether spans report a status
            scopes=SCOPES,
            page=100,  # the maximum page size
        ),
        "tokens": {get_token(organisation): organisation.slug for organisation in ORGANISATIONS},
        "releases": {organisation.slug: _seed_releases(organisation, epoch) for organisation in ORGANISATIONS},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {
            "organization": organisation.slug,
            "project": organisation.project_name,
            "environment": "production",
        },
        "credentials": {"token": get_token(organisation)},
        "objects": {
            "releases": list(state["releases"][organisation.slug]),
            "public_key": get_public_key(organisation.slug),
            "project_number": str(ORGANISATIONS.index(organisation) + 1),
        },
    }


def build_release(version: str, project_slug: str, timestamp: float, **overrides: object) -> dict[str, object]:
    """Build a stored release record."""
    return {
        "id": crc32(version.encode()),
        "version": version,
        "projects": [project_slug],
        "ref": None,
        "url": None,
        "status": "open",
        "dateCreated": format_iso_millis(timestamp),
        "dateReleased": None,
        "deploys": [],
        **overrides,
    }


def build_deploy(deploy_id: int, environment: str, timestamp: float, **overrides: object) -> dict[str, object]:
    """Build a deploy record, which is also its API representation."""
    return {
        "id": str(deploy_id),
        "environment": environment,
        "name": None,
        "url": None,
        "dateStarted": None,
        "dateFinished": format_iso_millis(timestamp),
        **overrides,
    }


def _seed_releases(organisation: Organisation, epoch: float) -> dict[str, dict[str, object]]:
    releases = {}
    for deploy_id, release in enumerate(organisation.releases, start=1):
        if release.state != "PROMOTED":
            continue
        version = f"{organisation.project_name}@{release.version.removeprefix('v')}"
        timestamp = epoch - release.age
        release_fields = {
            "ref": release.commit,
            "dateReleased": format_iso_millis(timestamp),
            "deploys": [build_deploy(deploy_id, "production", timestamp)],
        }
        releases[version] = build_release(version, organisation.project_name, timestamp, **release_fields)
    return releases
