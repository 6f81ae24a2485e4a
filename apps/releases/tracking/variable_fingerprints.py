"""Fetches the fingerprints of variables from hosting providers whose list of deployments does not include them.

The hosting provider is queried in the background, never from a page or inside a transaction.
"""

from __future__ import annotations

import logging
from itertools import pairwise

from apps.deployments.models import Deployment, Environment
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.registry import get_provider
from apps.releases.tracking import variable_snapshots
from apps.releases.tracking.configuration import find_replaced_period, record_configuration_change
from apps.releases.tracking.host import get_hosting_connection
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.variables import SupportsVariables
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
    key_id = variable_snapshots.get_key_id(environment.organisation_id)
    pending = []
    for deployment in recent:
        snapshot = deployment.variables or {}
        if snapshot.get("key") != key_id:  # never fetched, or fingerprinted with an earlier key
            pending.append(deployment)
    if not pending:
        return 0

    fetched_count = 0
    try:
        access = load_config(connection)
        for deployment in pending[:BATCH_SIZE]:
            _fetch_and_store(host, access, deployment)
            fetched_count += 1
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        logger.warning("Could not read the environment variables of %s: %s", environment, error)
    for deployment, previous in reversed(list(pairwise(recent))):  # oldest first: each builds on the one before
        record_configuration_change(deployment)
        if find_replaced_period(deployment) is None:  # it has not been seen to replace another deployment
            variable_snapshots.store_env_changes(previous, deployment)
    return fetched_count


def _fetch_and_store(host: SupportsVariables, access: ConnectionConfig, deployment: Deployment) -> None:
    """Store the fingerprints of the deployment's environment variables, or the reason why access was denied."""
    try:
        variables = host.variables(access, access.fingerprint_key, deployment.reference)
    except AccessDeniedError as error:
        variable_snapshots.store_snapshot(deployment, problem=str(error)[:300])
    else:
        variable_snapshots.store_snapshot(deployment, seen=variable_snapshots.serialize_variables(variables))
