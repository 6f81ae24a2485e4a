"""Detects settings that differ between machines. Each worker reports fingerprints, and `doctor` compares them.

A mismatch blocks nothing, but emails could contain a different URL, or a provider could be reachable from only one
machine.
"""

from __future__ import annotations

import os
from functools import cache

from django.conf import settings
from django.utils.crypto import salted_hmac

from apps.rollbacks.models import Worker

SHARED_SETTINGS = (
    *("BASE_URL", "EMAIL_URL", "OUTBOUND_ALLOW", "HTTPS_PROXY", "SQL_SCRIPTS", "ANCHOR_KEYS"),
    *("ENGINE_LEASE_SECONDS", "ENGINE_HEARTBEAT_SECONDS", "ENGINE_CALL_SECONDS"),
)


@cache
def get_fingerprints() -> dict[str, str]:
    """Return a fingerprint of each setting's value, since some values are secret."""
    values = {name: os.environ.get(name, "").strip() for name in SHARED_SETTINGS}
    values["RETENTION_DAYS"] = ",".join(settings.RETENTION_DAYS)
    return {name: salted_hmac(name, value).hexdigest()[:12] for name, value in values.items()}


def find_mismatches(workers: list[Worker]) -> dict[str, list[str]]:
    """Map each machine to the settings that differ from the local ones. Older workers report none."""
    mismatches = {}
    for worker in workers:
        reported = worker.details.get("settings", {})
        differing_names = [
            name
            for name, fingerprint in get_fingerprints().items()
            if name in reported and reported[name] != fingerprint
        ]
        if differing_names:
            machine, _, _ = worker.owner.partition("|")  # "hostname|boot ID|…"
            mismatches[machine] = differing_names
    return mismatches
