"""Compatibility rules for columns and domains."""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, DatabaseEngine
from rollback_portal.sdk.shared.catalogue import expressions, mysql_types, sqlite_types
from rollback_portal.sdk.shared.catalogue.changes import (
    SchemaChange,
    Severity,
    build_addition,
    build_change,
    build_insert_failure,
    compare_remaining,
    format_values,
)

Domains = Mapping[str, CatalogueObject]  # by the name that columns use for their type

WIDER_TYPES = {"smallint": ("integer", "bigint"), "integer": ("bigint",), "real": ("double precision",)}
TEXT_TYPES = ("character varying", "text")
SCALAR_TYPES = ("text", "character", "smallint", "integer", "bigint", "numeric", "real", "double", "boolean")
MAX_DOMAIN_DEPTH = 20
_TYPE_MODIFIER_RE = re.compile(r"\(([0-9]{1,9})(?:,(-?[0-9]{1,9}))?\)")


@dataclass(frozen=True)
class ColumnType:
    """A type as Postgres prints it. `size` is its length or precision, and infinite if it has none."""

    name: str
    size: float
    scale: int

    @classmethod
    def parse(cls, text: str) -> ColumnType:
        """Split a name such as `numeric(10,2)`."""
        modifier = _TYPE_MODIFIER_RE.search(text)
        if modifier is None:
            return cls(text, size=math.inf, scale=0)
        size, scale = modifier.groups(default="0")
        name = text.replace(modifier.group(), "")
        return cls(name, int(size), int(scale))


def classify_type_change(old_name: str, new_name: str) -> Severity:
    """Rate the risk of a column's type change for code that was written for the old type.

    Longer text is COMPATIBLE. Other wider types are DATA_DEPENDENT, because they can hold values that the code does not
    expect. Anything else MAY_BREAK.
    """
    if old_name.endswith("[]") and new_name.endswith("[]"):
        return classify_type_change(old_name.rstrip("[]"), new_name.rstrip("[]"))
    old = ColumnType.parse(old_name)
    new = ColumnType.parse(new_name)
    if old.name in TEXT_TYPES and new.name in TEXT_TYPES:
        return Severity.COMPATIBLE if new.size >= old.size else Severity.MAY_BREAK
    if old.name == new.name == "numeric":
        # `size` is the total number of digits, and `scale` the number after the decimal point.
        is_unlimited = new.size == math.inf
        keeps_fraction_digits = is_unlimited or new.scale >= old.scale
        keeps_integer_digits = new.size - new.scale >= old.size - old.scale
        is_wider = keeps_fraction_digits and keeps_integer_digits
    elif old.name == new.name and old.name.startswith(("time", "bit varying")):  # `size` is the precision or length
        is_wider = new.size >= old.size
    else:
        is_wider = new.name in WIDER_TYPES.get(old.name, ())
    return Severity.DATA_DEPENDENT if is_wider else Severity.MAY_BREAK


TYPE_RULES = {
    DatabaseEngine.POSTGRES: classify_type_change,
    DatabaseEngine.MYSQL: mysql_types.classify_type_change,
    DatabaseEngine.SQLITE: sqlite_types.classify_type_change,
}


def has_automatic_value(column: CatalogueObject, domains: Domains) -> bool:
    """Return True if an insert that omits the column stores something other than NULL."""
    if any(column.attributes.get(name) for name in ("default", "identity", "generated")):
        return True
    return any(domain.attributes.get("default") for domain in _iter_domains(column, domains))


def classify_new_column(
    column: CatalogueObject, domains: Domains, table_parts: Collection[CatalogueObject] = (), *, is_strict: bool = True
) -> SchemaChange:
    """Return the change for a column that was added to an existing table, whose parts include its triggers."""
    rejects_null = _rejects_null(column, domains)
    if expression := column.attributes.get("generated"):
        required_columns = {  # lower() and upper() of a range that is empty or unbounded are NULL
            part.path[-1]
            for part in table_parts
            if part.attributes.get("not_null") and part.attributes.get("type", "").startswith(SCALAR_TYPES)
        }
        nullable_column = replace(column, attributes={"type": column.attributes.get("type")})
        may_store_null = rejects_null and expressions.can_be_null(expression, required_columns)
        if may_store_null or _rejects_null(nullable_column, domains) or expressions.can_raise(expression):
            return build_insert_failure(column, "generated_column_added", "is new, and computing it can reject a row")
    elif column.attributes.get("computed_default"):  # its value may be NULL or too long
        return build_insert_failure(column, "generated_column_added", "is new, and its default can reject a row")
    elif rejects_null and not has_automatic_value(column, domains):
        if not is_strict:
            predicate = (
                "is new, required and has no default. The server is not in strict mode, so inserts fail only if the "
                "application turns that mode on"
            )
            return replace(build_insert_failure(column, "required_column_added", predicate), severity=Severity.UNKNOWN)
        if not any(column.path[-1] in part.attributes.get("assigned_columns", ()) for part in table_parts):
            return build_insert_failure(column, "required_column_added", "is new, required and has no default")
        # The trigger or its function has changed too, which is reported as a possible break.
        predicate = "is new and required. A trigger assigns it, but it is unknown whether it does so for every row"
        return build_change(column, "assigned_column_added", Severity.REMARK, predicate)
    return build_addition(column)


def compare_columns(
    old: CatalogueObject, new: CatalogueObject, domains: Domains, engine: DatabaseEngine = DatabaseEngine.POSTGRES
) -> Iterator[SchemaChange]:
    """Yield the changes to a column that both snapshots have."""
    yield from _compare_types(old, new, engine)

    was_required = old.attributes.get("not_null")
    is_required = new.attributes.get("not_null")
    if is_required and not was_required:
        yield build_insert_failure(old, "not_null_added", "no longer accepts NULL")
    elif was_required and not is_required:
        yield build_change(old, "not_null_removed", Severity.DATA_DEPENDENT, "can now be NULL")

    # Defaults are compared only if nothing changed about how the database generates the column's value.
    if _is_read_only(new) and not _is_read_only(old):
        yield build_change(old, "column_read_only", Severity.MAY_BREAK, "is now generated and cannot be written")
    elif old.attributes.get("generated") != new.attributes.get("generated"):
        yield build_insert_failure(old, "generation_changed", "is no longer computed in the same way")
    elif (
        engine is not DatabaseEngine.POSTGRES and old.attributes.get("identity") and not new.attributes.get("identity")
    ):
        # No default is a substitute, because these engines also number a row that is inserted with NULL.
        yield build_insert_failure(old, "default_removed", "is no longer numbered automatically")
    else:
        yield from _compare_defaults(old, new, domains)
    if old.attributes.get("spelling") != new.attributes.get("spelling"):
        predicate = f"is now spelled `{new.attributes.get('spelling', new.path[-1])}` in the result of `SELECT *`"
        yield build_change(old, "column_case_changed", Severity.MAY_BREAK, predicate)
    handled = ["type", "not_null", "default", "identity", "generated", "spelling"]
    if engine is DatabaseEngine.MYSQL:
        handled += ["labels", "collation", "no_default"]
        yield from _compare_mysql_attributes(old, new)
    yield from compare_remaining(old, new, handled)


def compare_labels(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    """Yield the changes to the values of an enum type, or of an ENUM or SET column."""
    # The dicts serve as ordered sets.
    old_labels = dict.fromkeys(old.attributes.get("labels", ()))
    new_labels = dict.fromkeys(new.attributes.get("labels", ()))
    removed_labels = [label for label in old_labels if label not in new_labels]
    added_labels = [label for label in new_labels if label not in old_labels]
    retained_labels = [label for label in new_labels if label in old_labels]
    if removed_labels:
        predicate = f"no longer has {format_values(removed_labels)}"
        yield build_change(old, "enum_value_removed", Severity.MAY_BREAK, predicate)
    elif retained_labels != list(old_labels):
        yield build_change(old, "enum_reordered", Severity.MAY_BREAK, "now sorts its values in a different order")
    if added_labels:
        yield build_change(old, "enum_value_added", Severity.DATA_DEPENDENT, f"now has {format_values(added_labels)}")


def compare_domains(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    """Yield the changes to a domain that both snapshots have."""
    yield from _compare_types(old, new, DatabaseEngine.POSTGRES)
    old_rules = _list_domain_rules(old)
    new_rules = _list_domain_rules(new)
    added_rules = new_rules - old_rules
    removed_rules = old_rules - new_rules
    if added_rules:
        yield build_change(old, "domain_restricted", Severity.MAY_BREAK, "has a new constraint")
    elif removed_rules:
        yield build_change(old, "domain_relaxed", Severity.DATA_DEPENDENT, "now accepts more values")

    old_default = old.attributes.get("default")
    new_default = new.attributes.get("default")
    if old_default and not new_default:
        yield build_change(old, "default_removed", Severity.MAY_BREAK, "no longer has a default")
    elif old_default != new_default:
        yield build_change(old, "default_changed", Severity.DATA_DEPENDENT, "has a different default")
    yield from compare_remaining(old, new, handled=("type", "not_null", "checks", "default"))


def _compare_mysql_attributes(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    # If only one side has labels or a collation, the change of type is reported instead.
    if "labels" in old.attributes and "labels" in new.attributes:
        yield from compare_labels(old, new)
    old_collation, new_collation = old.attributes.get("collation"), new.attributes.get("collation")
    if old_collation and new_collation and old_collation != new_collation:
        severity = mysql_types.classify_collation_change(old_collation, new_collation)
        yield build_change(old, "collation_changed", severity, f"changed from `{old_collation}` to `{new_collation}`")
    if new.attributes.get("no_default") and not _rejects_null(old, {}) and not _get_default(old):
        yield build_insert_failure(old, "default_removed", "no longer defaults to NULL")


def _compare_types(old: CatalogueObject, new: CatalogueObject, engine: DatabaseEngine) -> Iterator[SchemaChange]:
    old_type = old.attributes.get("type", "")
    new_type = new.attributes.get("type", "")
    if old_type != new_type:
        severity = TYPE_RULES[engine](old_type, new_type)
        yield build_change(old, "type_changed", severity, f"changed from `{old_type}` to `{new_type}`")


def _compare_defaults(old: CatalogueObject, new: CatalogueObject, domains: Domains) -> Iterator[SchemaChange]:
    old_default = _get_default(old)
    new_default = _get_default(new)
    if old_default == new_default:
        return
    if not old_default:
        yield build_change(old, "default_added", Severity.COMPATIBLE, "now has a default")
    elif has_automatic_value(new, domains):  # it still has a default of some kind
        yield build_change(old, "default_changed", Severity.DATA_DEPENDENT, "has a different default")
    elif _rejects_null(new, domains):
        yield build_insert_failure(old, "default_removed", "is required and no longer has a default")
    else:
        yield build_change(old, "default_removed", Severity.DATA_DEPENDENT, "now defaults to NULL")


def _get_default(column: CatalogueObject) -> str:
    """Return the column's default, or "sequence" for both serial and identity columns, which are equivalent."""
    default = str(column.attributes.get("default", ""))
    is_numbered = column.attributes.get("identity") or default.startswith("nextval(")
    return "sequence" if is_numbered else default


def _is_read_only(column: CatalogueObject) -> bool:
    return bool(column.attributes.get("generated")) or column.attributes.get("identity") == "always"


def _rejects_null(column: CatalogueObject, domains: Domains) -> bool:
    """Return True if the column or one of its domains is NOT NULL, or has a check that may fail for NULL."""
    if column.attributes.get("no_default"):  # MySQL accepts an explicit NULL for it, but not an insert that omits it
        return True
    for column_or_domain in (column, *_iter_domains(column, domains)):
        if column_or_domain.attributes.get("not_null"):
            return True
        checks = column_or_domain.attributes.get("checks", ())
        if not all(_accepts_null_value(check) for check in checks):
            return True
    return False


def _accepts_null_value(check: str) -> bool:
    return expressions.is_null_for_null_input(check) or expressions.has_null_alternative(check, ["VALUE"])


def _iter_domains(column: CatalogueObject, domains: Domains) -> Iterator[CatalogueObject]:
    """Yield the column's domain, if it has one, and the domains that it is based on."""
    type_name = column.attributes.get("type")
    for _ in range(MAX_DOMAIN_DEPTH):
        if type_name is None or type_name not in domains:
            return
        domain = domains[type_name]
        yield domain
        type_name = domain.attributes.get("type")


def _list_domain_rules(domain: CatalogueObject) -> set[str]:
    rules = set(domain.attributes.get("checks", ()))
    if domain.attributes.get("not_null"):
        rules.add("NOT NULL")
    return rules
