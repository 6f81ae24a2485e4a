"""Stores fingerprints of each deployment's environment variables, and derives what each release changed.

The hosting provider is queried in the background, never from a page or inside a transaction. Values are not stored: a
fingerprint only shows whether two values are equal, and its key is specific to the portal instance and the
organisation.
"""

from __future__ import annotations

import hashlib
import hmac
import logging
from collections.abc import Mapping
from datetime import datetime
from itertools import pairwise

from django.conf import settings
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.providers.connections import credentials
from apps.providers.registry import get_provider
from apps.releases.tracking.host import get_hosting_connection
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.variables import SupportsVariables, Variable, VariableChange, diff_variables
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

logger = logging.getLogger(__name__)

BATCH_SIZE = 3  # deployments per poll; each costs several requests
MAX_RECENT_DEPLOYMENTS = 20


def sync_variables(environment: Environment) -> int:
    """Fetch variable fingerprints for recent deployments that lack them, and return the count. Idempotent.

    Permanent failures (a deleted deployment, a missing permission) are stored; other failures are retried on the next
    call.
    """
    connection = get_hosting_connection(environment)
    host = get_provider(connection.provider) if connection else None
    if connection is None or not isinstance(host, SupportsVariables):
        return 0
    recent = list(environment.deployments.order_by("-deployed_at", "-pk")[:MAX_RECENT_DEPLOYMENTS])
    key_id = _get_key_id(derive_fingerprint_key(environment))
    pending = []
    for deployment in recent:
        snapshot = deployment.variables or {}
        if snapshot.get("key") != key_id:  # never fetched, or fingerprinted with an earlier key
            pending.append(deployment)
    if not pending:
        return 0

    fetched_count = 0
    try:
        access = credentials.load_config(connection)
        for deployment in pending[:BATCH_SIZE]:
            _fetch_and_store(host, access, deployment)
            fetched_count += 1
    except (ProviderError, credentials.DecryptionError, credentials.EncryptionKeysError) as error:
        logger.warning("Could not read the environment variables of %s: %s", environment, error)
    _backfill_env_changes(recent)
    return fetched_count


def derive_fingerprint_key(environment: Environment) -> bytes:
    """Return the per-organisation HMAC key for fingerprints."""
    message = f"variables:{environment.organisation_id}"
    return hmac.new(settings.SECRET_KEY.encode(), message.encode(), "sha256").digest()


def _get_key_id(key: bytes) -> str:
    """Return a short identifier of the key, so that fingerprints are refetched after SECRET_KEY is rotated."""
    return hashlib.sha256(key).hexdigest()[:8]


def _fetch_and_store(host: SupportsVariables, access: ConnectionConfig, deployment: Deployment) -> None:
    """Store the fingerprints of the deployment's environment variables, or the reason why access was denied."""
    key = derive_fingerprint_key(deployment.environment)
    snapshot: dict[str, object] = {"at": timezone.now().isoformat(), "key": _get_key_id(key)}
    try:
        variables = host.variables(access, key, deployment.reference)
        snapshot["seen"] = [_serialize_variable(variable) for variable in variables]
    except AccessDeniedError as error:
        snapshot["problem"] = str(error)[:300]
    deployment.variables = snapshot
    deployment.save(update_fields=["variables"])


def _backfill_env_changes(newest_first: list[Deployment]) -> None:
    """Fill in `env_changes` from the difference to the previous release, unless it is already set."""
    for deployment, previous in pairwise(newest_first):
        if deployment.env_changes or not _are_comparable(deployment, previous):
            continue
        variable_changes = diff_variables(_load_variables(previous), _load_variables(deployment))
        if variable_changes:
            deployment.env_changes = [_serialize_change(change) for change in variable_changes]
            deployment.save(update_fields=["env_changes"])


def _are_comparable(deployment: Deployment, previous: Deployment) -> bool:
    """Return True if both deployments have fingerprints made with the same key."""
    snapshot = deployment.variables or {}
    previous_snapshot = previous.variables or {}
    # "seen" lists the environment variables' fingerprints, and is absent if they could not be fetched.
    both_have_fingerprints = "seen" in snapshot and "seen" in previous_snapshot
    return both_have_fingerprints and snapshot["key"] == previous_snapshot["key"]


def _serialize_change(change: VariableChange) -> dict[str, str]:
    fields = {"name": change.name, "change": change.kind, "before": change.before, "after": change.after}
    return {name: text for name, text in fields.items() if text}


def _serialize_variable(variable: Variable) -> dict[str, str]:
    changed_at = variable.changed_at.isoformat() if variable.changed_at else ""
    return {"name": variable.name, "fingerprint": variable.fingerprint, "changed_at": changed_at}


def _load_variables(deployment: Deployment) -> list[Variable]:
    return [_parse_variable(entry) for entry in (deployment.variables or {}).get("seen", [])]


def _parse_variable(entry: Mapping[str, str]) -> Variable:
    changed_at = datetime.fromisoformat(entry["changed_at"]) if entry["changed_at"] else None
    return Variable(entry["name"], entry["fingerprint"], changed_at)
