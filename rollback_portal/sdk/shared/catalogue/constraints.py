"""Compatibility rules for constraints and indexes. They are matched by what they enforce, not by name."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, DatabaseEngine, format_path, get_object_name
from rollback_portal.sdk.shared.catalogue import expressions
from rollback_portal.sdk.shared.catalogue.changes import (
    SchemaChange,
    Severity,
    build_addition,
    build_change,
    build_insert_failure,
)
from rollback_portal.sdk.shared.catalogue.columns import Domains, has_automatic_value
from rollback_portal.sdk.shared.catalogue.tables import Table, TablePath

CONSTRAINT_KINDS = ("check", "foreign_key", "index")
BLOCKING_ACTIONS = ("a", "r")  # NO ACTION and RESTRICT, as pg_constraint stores them
_UNIQUE_DEFAULT_RE = re.compile(r"nextval\(.*|(?:\w+\.)?(?:gen_random_uuid|uuid_generate_v[14]|uuidv[47])\(\)")


@dataclass(frozen=True)
class SchemaContext:
    """What the rules for one table need to know about the rest of the schema."""

    old_tables: Mapping[TablePath, Table]
    old_paths: Mapping[TablePath, TablePath]  # by present path, of the tables that were renamed behind a view
    domains: Domains
    engine: DatabaseEngine = DatabaseEngine.POSTGRES
    is_strict: bool = True  # otherwise, MySQL fills an omitted required column with zero or an empty string

    def get_referenced_path(self, foreign_key: CatalogueObject) -> TablePath:
        """Return the path under which old code knows the table that a foreign key refers to."""
        path = tuple(foreign_key.attributes.get("references", ()))
        return self.old_paths.get(path, path)


class ConstraintComparison:
    """Compares the constraints and indexes of a table that both snapshots have."""

    def __init__(self, old: Table, new: Table, context: SchemaContext) -> None:
        self.context = context
        # A table's parts are its columns, constraints, indexes, triggers and so on.
        self.old_constraints = [part for part in old.parts.values() if part.kind in CONSTRAINT_KINDS]
        self.new_constraints = [part for part in new.parts.values() if part.kind in CONSTRAINT_KINDS]
        self.new_parts = new.parts
        old_columns = old.get_parts("column")
        new_columns = new.get_parts("column")
        self.removed_columns = old_columns.keys() - new_columns.keys()
        self.added_columns = {name: column for name, column in new_columns.items() if name not in old_columns}
        self.changed_defaults = [
            (column, new_columns[name])
            for name, column in old_columns.items()
            if name in new_columns
            and new_columns[name].attributes.get("default") not in (None, column.attributes.get("default"))
        ]
        self.null_columns = {  # NULL in every row that old code inserts
            name
            for name, column in self.added_columns.items()
            if not has_automatic_value(column, context.domains)
            and (context.is_strict or not column.attributes.get("not_null"))
        }

    def iter_changes(self) -> Iterator[SchemaChange]:
        """Yield a change for each constraint that was added, removed or renamed, matching them by what they enforce."""
        old_rules = {self._identify(constraint) for constraint in self.old_constraints}
        new_rules = {self._identify(constraint) for constraint in self.new_constraints}
        for constraint in self.new_constraints:
            if self._identify(constraint) not in old_rules:
                yield self._classify_addition(constraint)
        for old, new in self.changed_defaults:
            if any(_may_reject_default(constraint, old, new) for constraint in self.new_constraints):
                yield build_insert_failure(old, "default_constrained", "has a new default that a constraint may reject")
        for constraint in self.old_constraints:
            if any(column in self.removed_columns for column in _get_used_columns(constraint)):
                continue  # the column's removal is reported instead
            was_named_constraint = constraint.attributes.get("constraint")  # as opposed to a plain index
            removal = (
                None if self._identify(constraint) in new_rules else _classify_removal(constraint, self.context.engine)
            )
            if removal and removal.severity is not Severity.COMPATIBLE:
                yield removal
            elif self._breaks_index_hints(constraint):
                hint = "FORCE INDEX" if self.context.engine is DatabaseEngine.MYSQL else "INDEXED BY"
                predicate = f"was dropped, renamed or hidden, so a hint such as `{hint}` cannot name it"
                yield build_change(constraint, "index_name_removed", Severity.MAY_BREAK, predicate)
            elif removal:
                yield removal
            elif was_named_constraint and not self._has_named_constraint(constraint.key):
                predicate = "was renamed or replaced, so `ON CONFLICT ON CONSTRAINT` cannot name it"
                yield build_change(constraint, "constraint_renamed", Severity.MAY_BREAK, predicate)

    def _breaks_index_hints(self, old: CatalogueObject) -> bool:
        can_be_hinted = self.context.engine is DatabaseEngine.MYSQL or old.attributes.get("named")
        if not can_be_hinted or old.kind != "index" or old.attributes.get("invisible"):
            return False
        return old.key not in self.new_parts or bool(self.new_parts[old.key].attributes.get("invisible"))

    def _has_named_constraint(self, key: str) -> bool:
        return key in self.new_parts and bool(self.new_parts[key].attributes.get("constraint"))

    def _identify(self, constraint: CatalogueObject) -> str:
        """Return a text that is equal for constraints that enforce the same rule."""
        attributes: dict[str, Any] = dict(constraint.attributes)
        attributes.pop("constraint", None)  # a unique constraint and a unique index enforce the same rule
        attributes.pop("named", None)  # SQLite's mark for an index from CREATE INDEX
        attributes.pop("invisible", None)  # an index that queries cannot use is still enforced
        allowed_values = _get_allowed_values(constraint) if constraint.kind == "check" else None
        if constraint.kind == "foreign_key":
            attributes["references"] = self.context.get_referenced_path(constraint)
        elif allowed_values:
            # Compare an IN list by its values, because a dump and restore changes the casts in the printed text.
            attributes["expression"] = sorted(allowed_values)
        elif attributes.get("unique"):
            attributes["columns"] = sorted(attributes.get("columns", ()))  # their order does not affect uniqueness
        return repr((constraint.kind, sorted(attributes.items())))

    def _classify_addition(self, constraint: CatalogueObject) -> SchemaChange:
        """Return the change for a new constraint or index, rated by whether it can reject old code's writes."""
        if constraint.kind == "check":
            is_harmless = self._accepts_omitted_columns(constraint) or self._extends_value_list(constraint)
        elif constraint.kind == "foreign_key":
            is_harmless = self._skips_old_rows(constraint)  # old code leaves the key NULL, so it is not checked
        else:
            is_harmless = self._accepts_old_rows(constraint)
        if not is_harmless:
            description = "is new or changed, and can reject writes that used to succeed"
            return build_change(constraint, "constraint_added", Severity.MAY_BREAK, description)
        # Inserts and updates are safe, but a foreign key can still block deletes from the table that it references.
        return find_blocked_deletes(constraint, self.context) or build_addition(constraint)

    def _accepts_omitted_columns(self, check: CatalogueObject) -> bool:
        """Return True if a new check is known to pass when an insert omits the columns that were added since."""
        expression = check.attributes.get("expression", "")
        columns = _get_used_columns(check)
        # `null_columns` are the added columns without a default, which such an insert leaves NULL.
        if expressions.has_null_alternative(expression, self.null_columns):
            return True
        if columns and columns.issubset(self.null_columns):
            return expressions.is_null_for_null_input(expression)  # a CHECK that evaluates to NULL passes

        # The only other recognised case is a check on one added column that has an integer default.
        if len(columns) != 1:
            return False
        (column_name,) = columns
        if column_name not in self.added_columns:
            return False
        default = self.added_columns[column_name].attributes.get("default", "")
        return default.isdecimal() and expressions.accepts_integer(expression, int(default))

    def _extends_value_list(self, check: CatalogueObject) -> bool:
        """Return True if a `column IN (...)` check allows every value that an old check on that column allowed."""
        values = _get_allowed_values(check)
        for old in self.old_constraints:
            if old.kind == "check" and _get_used_columns(old) == _get_used_columns(check):
                old_values = _get_allowed_values(old)
                if old_values and old_values.issubset(values):
                    return True
        return False

    def _skips_old_rows(self, foreign_key: CatalogueObject) -> bool:
        """Return whether Postgres skips a new foreign key for old code's inserts, because they leave its key NULL."""
        columns = _get_used_columns(foreign_key)
        if foreign_key.attributes.get("match_full"):  # MATCH FULL skips a row only if its whole key is NULL
            return all(column in self.null_columns for column in columns)
        return any(column in self.null_columns for column in columns)

    def _accepts_old_rows(self, index: CatalogueObject) -> bool:
        """Return whether a new index is known to accept every row that code written for the old schema inserts."""
        attributes = index.attributes
        if any(expressions.can_raise(attributes.get(name, "")) for name in ("expression", "predicate")):
            return False  # evaluating the index's expression or WHERE clause could itself fail
        rejects_conflicts = attributes.get("unique") or attributes.get("exclusion")
        if not rejects_conflicts:
            return True

        # Rows with a NULL in the key never conflict, unless the index is NULLS NOT DISTINCT.
        key_columns = attributes.get("columns", ())
        old_code_leaves_key_null = any(name in self.null_columns for name in key_columns)
        are_nulls_distinct = not attributes.get("nulls_not_distinct")
        if old_code_leaves_key_null and are_nulls_distinct:
            return True
        if attributes.get("exclusion"):  # the remaining cases hold only for uniqueness
            return False

        added_key_columns = [self.added_columns[name] for name in key_columns if name in self.added_columns]
        if any(_has_unique_default(column) for column in added_key_columns):  # such as an identity column
            return True
        # Otherwise, an old index must already have rejected every duplicate that this one rejects.
        return any(_implies_uniqueness(old, index) for old in self.old_constraints)


def find_blocked_deletes(part: CatalogueObject, context: SchemaContext) -> SchemaChange | None:
    """Return a change if `part` is a new foreign key that can block deletes from a table of the old schema."""
    # SET DEFAULT fails too, unless the default is a valid reference.
    if part.kind != "foreign_key" or part.attributes.get("on_delete") not in (*BLOCKING_ACTIONS, "d"):
        return None
    parent = context.get_referenced_path(part)
    if parent not in context.old_tables:
        return None
    parent_name = get_object_name(f"table:{format_path(parent)}")
    predicate = f"is new, so rows of `{parent_name}` cannot be deleted while newer data refers to them"
    return build_change(part, "reference_added", Severity.DATA_DEPENDENT, predicate)


def _classify_removal(constraint: CatalogueObject, engine: DatabaseEngine) -> SchemaChange:
    """Return the change for a dropped constraint or index, rated by how old code may have relied on it."""
    attributes = constraint.attributes
    enforced_uniqueness = attributes.get("unique") or attributes.get("exclusion")
    if enforced_uniqueness and not attributes.get("invalid"):  # ON CONFLICT could never use an invalid index
        clause = "ON DUPLICATE KEY" if engine is DatabaseEngine.MYSQL else "ON CONFLICT"
        predicate = f"was dropped or changed, so `{clause}` cannot use it and duplicates are accepted"
        return build_change(constraint, "uniqueness_removed", Severity.MAY_BREAK, predicate)
    if attributes.get("fulltext"):
        predicate = "was dropped or changed, so `MATCH` cannot search its columns"
        return build_change(constraint, "fulltext_index_removed", Severity.MAY_BREAK, predicate)
    if constraint.kind == "index":
        return build_change(constraint, "index_removed", Severity.COMPATIBLE, "was dropped or changed")
    referential_actions = [attributes[name] for name in ("on_delete", "on_update") if name in attributes]
    had_cascade = any(action not in BLOCKING_ACTIONS for action in referential_actions)
    if had_cascade:
        predicate = "was dropped or changed, so deletes and updates may no longer cascade"
        return build_change(constraint, "cascade_removed", Severity.MAY_BREAK, predicate)
    predicate = "was dropped or changed, so newer rows may violate it"
    return build_change(constraint, "constraint_removed", Severity.DATA_DEPENDENT, predicate)


def _implies_uniqueness(old: CatalogueObject, new: CatalogueObject) -> bool:
    """Return True if all writes that satisfy the old index also satisfy the new unique one."""
    if not old.attributes.get("unique"):
        return False
    if old.attributes.get("deferrable") or old.attributes.get("invalid"):  # not reliably enforced on each write
        return False
    if new.attributes.get("nulls_not_distinct") and not old.attributes.get("nulls_not_distinct"):
        return False
    old_lengths, new_lengths = _get_prefix_lengths(old), _get_prefix_lengths(new)
    for column in map(str.lower, old.attributes.get("columns", ())):
        if new_lengths.get(column, math.inf) < old_lengths.get(column, math.inf):
            return False  # different values can start with the same characters
    # An expression or a predicate of the old index must be the same in the new one.
    for name in ("expression", "predicate"):
        old_value = old.attributes.get(name)
        if old_value is not None and old_value != new.attributes.get(name):
            return False
    old_columns = set(old.attributes.get("columns", ()))
    return old_columns.issubset(new.attributes.get("columns", ()))


def _get_prefix_lengths(index: CatalogueObject) -> dict[str, int]:
    """Return how many characters of a column the index covers, from entries such as "url(10)"."""
    matches = [re.fullmatch(r"(.*)\((\d+)\)", prefix, re.DOTALL) for prefix in index.attributes.get("prefixes", ())]
    return {match[1]: int(match[2]) for match in matches if match}


def _may_reject_default(constraint: CatalogueObject, old: CatalogueObject, new: CatalogueObject) -> bool:
    """Return whether an insert that omits a column may violate the constraint because of the column's new default."""
    had_default = has_automatic_value(old, {})
    was_always_supplied = old.attributes.get("not_null") and not had_default
    if was_always_supplied or old.path[-1] not in _get_used_columns(constraint):
        return False
    if constraint.kind == "index":
        return bool(constraint.attributes.get("unique")) and not _has_unique_default(new)
    default = new.attributes["default"]
    if default.isdecimal() and expressions.accepts_integer(constraint.attributes.get("expression", ""), int(default)):
        return False
    return not had_default  # NULL was not checked; a change from one value to another is reported as data-dependent


def _has_unique_default(column: CatalogueObject) -> bool:
    return bool(column.attributes.get("identity") or _UNIQUE_DEFAULT_RE.fullmatch(column.attributes.get("default", "")))


def _get_used_columns(constraint: CatalogueObject) -> set[str]:
    return {*constraint.attributes.get("columns", ()), *constraint.attributes.get("used_columns", ())}


def _get_allowed_values(check: CatalogueObject) -> frozenset[str]:
    return expressions.parse_value_list(check.attributes.get("expression", "")) or frozenset()
