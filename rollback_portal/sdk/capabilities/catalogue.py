"""Optional provider capability to read a snapshot of a database's catalogue."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from functools import cached_property
from typing import Any, Protocol, runtime_checkable

from rollback_portal.runner.catalogue.records import ENGINE_KIND
from rollback_portal.runner.protocol import DatabaseEngine as DatabaseEngine
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

SNAPSHOT_FORMAT = 1
DEFAULT_SCHEMA = "public"
HISTORY_KEY_PREFIX = "migration_history:"
_PLAIN_IDENTIFIER_RE = re.compile(r"[a-z_][a-z0-9_$]*")


class InvalidSnapshotError(ValueError):
    """A document is not a catalogue snapshot in a format that this version can read."""


class DatabaseUnreachableError(ProviderError):
    """The database did not answer, or refused or dropped the connection.

    That includes a rejected login, because libpq has no code that distinguishes it from the other refusals.
    """


@dataclass(frozen=True)
class CatalogueObject:
    """One database object, such as a table or a column.

    `path` is the schema, the name and, for a column or another part of a table, the part's name. An object outside any
    schema has only a name. `signature` is the parenthesised argument list of a function.
    """

    kind: str
    path: tuple[str, ...]
    attributes: Mapping[str, Any] = field(default_factory=dict)
    signature: str = ""

    @cached_property
    def key(self) -> str:
        """An identifier that is the same in every snapshot, such as `column:public.orders.currency`."""
        return f"{self.kind}:{format_path(self.path)}{self.signature}"

    @property
    def name(self) -> str:
        """The name for display, such as `orders.currency`."""
        return get_object_name(self.key)


@dataclass(frozen=True)
class MigrationHistory:
    """The entries of one migration history table. `entries` is None if the table could not be read.

    `failed` are the entries that stop the tool. It is None if they were read by a runner that does not report them.
    """

    schema: str
    table: str
    entries: tuple[str, ...] | None
    failed: tuple[str, ...] | None = ()

    @property
    def key(self) -> str:
        """An identifier like `CatalogueObject.key`."""
        return f"{HISTORY_KEY_PREFIX}{format_path((self.schema, self.table))}"


@dataclass(frozen=True)
class CatalogueSnapshot:
    """The structure of one database at one time. It holds no timestamp, so equal structures give equal snapshots."""

    objects: Mapping[str, CatalogueObject]  # by key
    histories: tuple[MigrationHistory, ...] = ()

    @classmethod
    def build(cls, objects: Iterable[CatalogueObject], histories: Iterable[MigrationHistory] = ()) -> CatalogueSnapshot:
        """Return the snapshot of objects and histories that are given in any order."""
        sorted_histories = sorted(histories, key=lambda history: history.key)
        return cls({item.key: item for item in objects}, tuple(sorted_histories))

    @classmethod
    def from_json(cls, text: str | bytes) -> CatalogueSnapshot:
        """Parse the result of `to_json`. Raises InvalidSnapshotError."""
        try:
            document = json.loads(text)
            if document["format"] != SNAPSHOT_FORMAT:
                raise ValueError(f"unsupported format {document['format']!r}")
            objects = [_parse_object(record) for record in document["objects"]]
            histories = [_parse_history(record) for record in document["histories"]]
            return cls.build(objects, histories)
        except (KeyError, TypeError, ValueError) as error:
            raise InvalidSnapshotError(f"Invalid catalogue snapshot: {error}.") from error

    def to_json(self) -> str:
        """Return the canonical form: compact ASCII JSON with sorted keys and objects. It compresses well."""
        document = {
            "format": SNAPSHOT_FORMAT,
            "objects": [_serialize_object(self.objects[key]) for key in sorted(self.objects)],
            "histories": [_serialize_history(history) for history in self.histories],
        }
        return json.dumps(document, sort_keys=True, separators=(",", ":"))

    @property
    def engine(self) -> DatabaseEngine:
        """The engine that an object names. Postgres has no such object, which keeps its stored fingerprints valid."""
        engines = (engine for engine in DatabaseEngine if f"{ENGINE_KIND}:{engine}" in self.objects)
        return next(engines, DatabaseEngine.POSTGRES)

    @cached_property
    def fingerprint(self) -> str:
        """The SHA-256 of the canonical form, in hexadecimal."""
        return hashlib.sha256(self.to_json().encode()).hexdigest()


@runtime_checkable
class SupportsCatalogue(Protocol):
    """Optional read-only capability to read a database's catalogue. Test for it with `isinstance`."""

    def read_catalogue(self, access: ConnectionConfig) -> CatalogueSnapshot:
        """Return the database's present structure. Raises `ProviderError`, such as `DatabaseUnreachableError`.

        Reads no table rows except the migration history. It can take a minute, so call it only from background work.
        """


def format_path(path: Iterable[str]) -> str:
    """Return a qualified name in SQL syntax, quoting the identifiers that are not plain lowercase words."""
    return ".".join(map(_quote_identifier, path))


def get_object_name(key: str) -> str:
    """Return the display name for an object key: without the kind and the `public` schema."""
    _, _, qualified_name = key.partition(":")
    return qualified_name.removeprefix(f"{DEFAULT_SCHEMA}.")


def _quote_identifier(identifier: str) -> str:
    if _PLAIN_IDENTIFIER_RE.fullmatch(identifier):
        return identifier
    escaped = identifier.replace('"', '""')
    return f'"{escaped}"'


def _serialize_object(item: CatalogueObject) -> dict[str, object]:
    record: dict[str, object] = {"kind": item.kind, "path": item.path, "attributes": dict(item.attributes)}
    if item.signature:
        record["signature"] = item.signature
    return record


def _serialize_history(history: MigrationHistory) -> dict[str, object]:
    record = asdict(history)
    if history.failed == ():  # keeps the fingerprints of snapshots from before this field existed
        del record["failed"]
    return record


def _parse_object(record: Mapping[str, Any]) -> CatalogueObject:
    path = tuple(record["path"])
    attributes = dict(record["attributes"])
    return CatalogueObject(record["kind"], path, attributes, record.get("signature", ""))


def _parse_history(record: Mapping[str, Any]) -> MigrationHistory:
    entries = None if record["entries"] is None else tuple(record["entries"])
    failed = record.get("failed", ())
    return MigrationHistory(record["schema"], record["table"], entries, None if failed is None else tuple(failed))
