"""Reads secrets, key fingerprints and audit log heads from a dump of any released version, without a server."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import IO
from uuid import UUID

from django.core.management.base import CommandError

from apps.providers.connections.key_rotation import iter_tokens
from apps.providers.models import EncryptedRow

MAX_ERROR_OUTPUT_LENGTH = 600
COPY_HEADER_RE = re.compile(r"COPY \S+\.(?P<table>\w+) \((?P<columns>.+)\) FROM stdin;")

Row = dict[str, str]


@dataclass(frozen=True)
class SecretColumn:
    """A column of ciphertexts, each bound to the context `<context_prefix>:<row ID>`."""

    table: str
    name: str
    context_prefix: str
    noun: str


@dataclass(frozen=True)
class StoredSecret:
    """The ciphertexts of one row, and its name for the operator."""

    label: str
    tokens: list[str]
    context: str = ""


@dataclass(frozen=True)
class DumpSecrets:
    """A dump's secrets, and the fingerprints in its `KnownKeys` row, which are empty if it does not have them."""

    secrets: list[StoredSecret]
    configured_keys: list[str]
    registered_keys: list[str]
    secret_key: str


@dataclass(frozen=True)
class ChainPosition:
    """An entry in an organisation's audit log."""

    seq: int
    hash: bytes


def read_chain_heads(dump: IO[bytes]) -> dict[UUID, ChainPosition]:
    """Return each organisation's last audit log entry. Raises CommandError."""
    return {
        UUID(row["organisation_id"]): ChainPosition(int(row["seq"]), bytes.fromhex(row["hash"].removeprefix("\\x")))
        for row in _read_tables(dump, ["timeline_head"])["timeline_head"]
    }


def read_secrets(dump: IO[bytes]) -> DumpSecrets:
    """Read a dump in pg_dump's custom format. Raises CommandError."""
    columns = [
        SecretColumn("providers_connection", "sealed_credentials", "connection", "connection"),
        SecretColumn("providers_runner", "encrypted_signing_key", "runner", "runner"),
        *(
            SecretColumn(model._meta.db_table, "ciphertext", model._meta.db_table, str(model._meta.verbose_name))
            for model in EncryptedRow.__subclasses__()
        ),
    ]
    other_tables = ["accounts_organisation", "accounts_user", "mfa_authenticator", "rollbacks_knownkeys"]
    tables = _read_tables(dump, [*other_tables, *(column.table for column in columns)])
    known_keys = next(iter(tables["rollbacks_knownkeys"]), {})
    return DumpSecrets(
        secrets=list(_iter_secrets(tables, columns)),
        configured_keys=re.findall(r"\w+", known_keys.get("configured_keys", "")),
        registered_keys=re.findall(r"\w+", known_keys.get("encryption_keys", "")),
        secret_key=known_keys.get("secret_key", ""),
    )


def _iter_secrets(tables: dict[str, list[Row]], columns: list[SecretColumn]) -> Iterator[StoredSecret]:
    organisations = {row["id"]: row["name"] for row in tables["accounts_organisation"]}
    for column in columns:
        for row in tables[column.table]:
            if row[column.name]:
                label = f"{column.noun} “{row.get('name', row['id'])}” in {organisations[row['organisation_id']]}"
                yield StoredSecret(label, [row[column.name]], f"{column.context_prefix}:{row['id']}")
    emails = {row["id"]: row["email"] for row in tables["accounts_user"]}
    for row in tables["mfa_authenticator"]:
        if row["type"] == "webauthn":  # passkeys store no secret
            continue
        if tokens := list(iter_tokens(json.loads(row["data"]))):
            yield StoredSecret(f"two-factor authentication ({row['type']}) for {emails[row['user_id']]}", tokens)


def _read_tables(dump: IO[bytes], names: list[str]) -> dict[str, list[Row]]:
    """Return the rows of each table. A table that the dump's version does not have is empty."""
    command = ["pg_restore", "--data-only", "--file=-", *(f"--table={name}" for name in names)]
    with (
        tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as script,
        tempfile.TemporaryFile("w+", errors="replace") as stderr,
    ):
        try:
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=script, stderr=stderr)
        except FileNotFoundError:
            raise CommandError(
                "pg_restore not found. Nothing was changed. Install the Postgres 18 client tools."
            ) from None
        # pg_restore stops reading after the last table that it needs. Its exit code tells whether it failed.
        with suppress(BrokenPipeError), process:
            if process.stdin:
                shutil.copyfileobj(dump, process.stdin)
        if process.wait():
            stderr.seek(0)
            stderr_tail = stderr.read().strip()[-MAX_ERROR_OUTPUT_LENGTH:]
            raise CommandError(f"pg_restore failed. Nothing was changed. Error output: {stderr_tail}")
        script.seek(0)
        return _parse_copy_blocks(line.removesuffix("\n") for line in script)


def _parse_copy_blocks(lines: Iterable[str]) -> dict[str, list[Row]]:
    """Parse COPY's text format. Tabs and line breaks stay escaped, as they occur only in names that are printed."""
    tables: dict[str, list[Row]] = defaultdict(list)
    header: re.Match[str] | None = None
    for line in lines:
        if header is None:
            header = COPY_HEADER_RE.fullmatch(line)
        elif line == "\\.":
            header = None
        else:
            values = line.replace("\\\\", "\\").split("\t")
            tables[header["table"]].append(dict(zip(header["columns"].split(", "), values, strict=True)))
    return tables
