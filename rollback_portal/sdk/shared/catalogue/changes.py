"""The result of comparing two catalogue snapshots, and the rules that apply to every kind of object."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, format_path, get_object_name
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair
from rollback_portal.sdk.shared.catalogue.repair_sql import ColumnRepair

TABLE_PART_KINDS = frozenset({"column", "check", "foreign_key", "index", "trigger", "rule", "policy"})
PRIVILEGE_NAMES = {  # by their letter in an access control list; the others are needed only for schema changes
    "r": "SELECT",
    "a": "INSERT",
    "w": "UPDATE",
    "d": "DELETE",
    "D": "TRUNCATE",
    "U": "USAGE",
    "X": "EXECUTE",
}
PUBLIC_ROLE = ""
MAX_LISTED_VALUES = 3
MAX_VALUE_LENGTH = 100


class Severity(StrEnum):
    """What a change means for code that was written before it. Declared worst first."""

    MAY_BREAK = "may_break"  # old code fails if it uses the object
    UNKNOWN = "unknown"  # the evidence could not be read, such as a migration history table
    DATA_DEPENDENT = "data_dependent"  # old statements work, but may meet data that old code does not expect
    REMARK = "remark"  # not expected to affect old code, but worth showing, such as a platform's maintenance
    COMPATIBLE = "compatible"


@dataclass(frozen=True)
class SchemaChange:
    """One difference between the target's schema and the present one.

    `key` identifies the changed object, and `code` the kind of change, such as `required_column_added`. `message` is a
    sentence with object names in backticks. It quotes no default, expression or function body.

    `affected_keys` are the objects through which old code meets the change, most specific first. The change is harmless
    if any one of them is unused. A dropped column lists itself and its table. A new required column lists only its
    table, because it breaks exactly the code that does not use it.
    """

    key: str
    code: str
    severity: Severity
    message: str
    affected_keys: tuple[str, ...] = ()
    repair: ColumnRepair | None = None  # see `add_repairs`
    history_repair: HistoryRepair | None = None

    @property
    def name(self) -> str:
        """The changed object's name for display."""
        return get_object_name(self.key)


def build_change(item: CatalogueObject, code: str, severity: Severity, predicate: str) -> SchemaChange:
    """Return a schema change that affects code using the object or its table.

    `predicate` follows the object's name in the description, such as "has a different definition".
    """
    affected_keys = [item.key]
    if item.kind in TABLE_PART_KINDS:
        affected_keys.append(_get_table_key(item))
    return SchemaChange(item.key, code, severity, f"{_describe(item)} {predicate}.", tuple(affected_keys))


def build_insert_failure(column: CatalogueObject, code: str, predicate: str) -> SchemaChange:
    """Return a change that breaks inserts into the column's table, even for code that never names the column."""
    message = f"{_describe(column)} {predicate}."
    return SchemaChange(column.key, code, Severity.MAY_BREAK, message, (_get_table_key(column),))


def build_addition(item: CatalogueObject) -> SchemaChange:
    """Return the change for a new object that old code cannot meet."""
    return build_change(item, f"{item.kind}_added", Severity.COMPATIBLE, "is new")


def build_removal(item: CatalogueObject) -> SchemaChange:
    """Return the change for an object that was dropped, renamed or moved."""
    return build_change(item, f"{item.kind}_removed", Severity.MAY_BREAK, "no longer exists")


def compare_remaining(
    old: CatalogueObject, new: CatalogueObject, handled: Collection[str] = ()
) -> Iterator[SchemaChange]:
    """Yield revoked privileges, and a possible break if any attribute differs that the caller has not `handled`."""
    yield from _compare_grants(old, new)
    all_names = {*old.attributes, *new.attributes}
    unhandled_names = all_names - {"grants", "opaque", *handled}
    if "unknown" in all_names:  # a definition that could not be read is reported as unknown, not as changed
        unhandled_names -= {"unknown", "definition"}
    if any(old.attributes.get(name) != new.attributes.get(name) for name in unhandled_names):
        yield build_change(old, f"{old.kind}_changed", Severity.MAY_BREAK, "has a different definition")
    elif old.attributes.get("opaque") != new.attributes.get("opaque"):  # a digest of what the reader cannot judge
        predicate = "or something that it uses has changed, and it is unknown whether statements on it still work"
        yield build_change(old, "dependency_changed", Severity.UNKNOWN, predicate)


def format_values(values: Iterable[str]) -> str:
    """Return the first few values in backticks, and the number of the others."""
    quoted = [f"`{sanitise_text(value[:MAX_VALUE_LENGTH])}`" for value in values]
    text = ", ".join(quoted[:MAX_LISTED_VALUES])
    if len(quoted) > MAX_LISTED_VALUES:
        return f"{text} and {len(quoted) - MAX_LISTED_VALUES} more"
    return text


def _compare_grants(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    """Yield one change if any role has lost a privilege that it does not still have through PUBLIC."""
    new_grants = _parse_grants(new)
    losses = []
    for role, old_privileges in sorted(_parse_grants(old).items()):
        lost_privileges = old_privileges - new_grants[role] - new_grants[PUBLIC_ROLE]
        names = ", ".join(name for letter, name in PRIVILEGE_NAMES.items() if letter in lost_privileges)
        if names:
            role_name = "PUBLIC" if role == PUBLIC_ROLE else role
            losses.append(f"{names} to `{role_name}`")
    if losses:
        yield build_change(old, "privilege_revoked", Severity.MAY_BREAK, f"no longer grants {' or '.join(losses)}")


def _parse_grants(item: CatalogueObject) -> defaultdict[str, set[str]]:
    """Return each role's privilege letters, from access control list entries such as `app=arwd`."""
    privileges_by_role = defaultdict(set)
    for entry in item.attributes.get("grants", ()):
        role, _, letters = entry.rpartition("=")
        privileges_by_role[role].update(letters)
    return privileges_by_role


def _get_table_key(part: CatalogueObject) -> str:
    return f"table:{format_path(part.path[:2])}"


def _describe(item: CatalogueObject) -> str:
    """Return a database object as the subject of a sentence, such as "The unique index `a` on `orders`"."""
    if item.kind == "column":
        return f"`{item.name}`"
    # "form" names a special kind of table, such as a view.
    noun = item.attributes.get("form") or item.kind.replace("_", " ")
    if item.kind == "index" and item.attributes.get("exclusion"):
        noun = "exclusion constraint"
    elif item.kind == "index" and item.attributes.get("unique"):
        noun = "unique constraint" if item.attributes.get("constraint") else "unique index"
    elif item.kind == "check":
        noun = "check constraint"
    if item.kind in TABLE_PART_KINDS:
        name_in_table = format_path(item.path[2:])  # without the schema and the table
        table_name = get_object_name(_get_table_key(item))
        return f"The {noun} `{name_in_table}` on `{table_name}`"
    return f"The {noun} `{item.name}`"
