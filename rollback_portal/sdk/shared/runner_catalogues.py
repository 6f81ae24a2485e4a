"""Reads database catalogues through a runner, which has its own queries."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Mapping
from typing import Any

from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.runners import Job, JobKind
from rollback_portal.sdk.shared import runner_jobs
from rollback_portal.sdk.shared.catalogue import reader


def read_hosted_database(access: ConnectionConfig, name: str) -> CatalogueSnapshot:
    """Read one of the databases that the runner offers for a Compose project. Raises ProviderError.

    A stopped database is not a `DatabaseUnreachableError`, because the project's status already reports that outage.
    """
    job = Job(
        JobKind.COMPOSE,
        access.settings["target"].strip(),
        "catalogue",
        {"database": name},
        read_only=True,
        timeout_seconds=reader.READ_TIMEOUT_SECONDS,
    )
    return parse_response(runner_jobs.read_from_runner(access, job))


def parse_response(response: Mapping[str, object]) -> CatalogueSnapshot:
    """Return the snapshot in the data of a `catalogue` job. Raises ProviderError."""
    if response.get("query_version") != reader.QUERY_VERSION:
        raise ProviderError("The runner reads schemas in another format. Download it from this portal again.")
    return reader.parse_records(_decode_records(response.get("records")))


def _decode_records(payload: Any) -> list[str]:
    """Return the lines of Base64-encoded, compressed text, without expanding more than the size limit."""
    decompressor = zlib.decompressobj()
    try:
        content = decompressor.decompress(base64.b64decode(payload), reader.MAX_CATALOGUE_BYTES).decode()
    except TypeError, ValueError, zlib.error:
        raise ProviderError("The runner sent an invalid catalogue.") from None
    if not decompressor.eof:
        raise ProviderError("The runner sent a catalogue that is incomplete or too large.")
    return content.rstrip("\n").split("\n")
