"""Seed data and connection details for the Mux simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation


def get_credentials(organisation: Organisation) -> dict[str, str]:
    return {"token_id": f"mux-token-{organisation.slug}", "token_secret": f"mux-simulated-secret-{organisation.slug}"}


def get_signing_key_id(organisation: Organisation) -> str:
    return f"muxkey{organisation.id_fragment[:8]}"


def build_initial_state(epoch: float) -> State:
    """Seed one environment per organisation, with an asset in each state and an idle live stream."""
    return {
        # A non-zero status makes that endpoint fail with it. Assets take `ready_after` seconds to prepare.
        "simulation": default_settings(stream_status=0, rendition_status=0, ready_after=600),
        "tokens": {  # keyed by the basic authentication credentials, "<ID>:<secret>"
            ":".join(get_credentials(organisation).values()): organisation.slug for organisation in ORGANISATIONS
        },
        "signing_keys": {get_signing_key_id(organisation): organisation.slug for organisation in ORGANISATIONS},
        "environments": {organisation.slug: _build_environment(organisation, epoch) for organisation in ORGANISATIONS},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    environment = state["environments"][organisation.slug]
    playback_id_by_asset = {}
    for asset_id, asset in environment["assets"].items():
        for playback in asset["playback_ids"]:
            playback_id_by_asset[asset_id] = playback["id"]
    return {
        "settings": {},
        "credentials": get_credentials(organisation),
        "objects": {
            "assets": playback_id_by_asset,
            "live": environment["live"]["playback_id"],
            "signing_key_id": get_signing_key_id(organisation),
        },
    }


def _build_environment(organisation: Organisation, epoch: float) -> dict[str, object]:
    id_prefix = organisation.id_fragment[:8]
    assets = [
        _build_asset(f"{id_prefix}Ready", "ready", epoch - 86_400, "public"),
        _build_asset(f"{id_prefix}Signed", "ready", epoch - 43_200, "signed"),
        _build_asset(f"{id_prefix}Preparing", "preparing", epoch, "public"),
        _build_asset(f"{id_prefix}Errored", "errored", epoch - 3_600, "public"),
    ]
    live_stream = {"id": f"{id_prefix}Live", "playback_id": f"{id_prefix}LivePlay", "status": "idle"}
    return {"assets": {asset["id"]: asset for asset in assets}, "live": live_stream}


def _build_asset(asset_id: str, status: str, created_at: float, policy: str) -> dict[str, object]:
    asset: dict[str, object] = {
        "id": asset_id,
        "status": status,
        "created_at": str(int(created_at)),
        "at": created_at,  # numeric copy for the simulator's own use; removed from responses
        "video_quality": "basic",
        "test": False,
        "playback_ids": [{"id": f"{asset_id}Play", "policy": policy}],
        "max_resolution_tier": "1080p",
        "mp4_support": "none",
        "master_access": "none",
        "ingest_type": "on_demand_url",
    }
    if status == "errored":
        asset["errors"] = {"type": "invalid_input", "messages": ["The input file could not be read."]}
    return asset
