"""Engine timings: scaled down for faster campaigns, and the production values."""

from __future__ import annotations

SCALED_TIMINGS = {
    "ENGINE_LEASE_SECONDS": "2",
    "ENGINE_HEARTBEAT_SECONDS": "0.4",
    "ENGINE_POLL_SECONDS": "0.2",
    "ENGINE_CALL_SECONDS": "1",
}
PRODUCTION_TIMINGS = {
    "ENGINE_LEASE_SECONDS": 30.0,
    "ENGINE_HEARTBEAT_SECONDS": 5.0,
    "ENGINE_POLL_SECONDS": 1.0,
    "ENGINE_CALL_SECONDS": 20.0,
}
