"""Describes a SQLite schema in the records that the comparison reads."""

# ruff: noqa: S608 # names are quoted
from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from rollback_portal.runner.catalogue.expressions import format_opaque, translate_expression
from rollback_portal.runner.catalogue.histories import build_history_record, find_history_tool
from rollback_portal.runner.catalogue.records import (
    REFERENTIAL_ACTIONS,
    SCHEMA,
    build_engine_record,
    build_record,
    digest,
    format_default,
)
from rollback_portal.runner.postgres.catalogue_query import MAX_HISTORY_ENTRIES
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.sqlite import ddl
from rollback_portal.runner.sqlite.ddl import fold

if TYPE_CHECKING:
    import sqlite3

DEFAULT_COLLATION = "binary"
# Casting keeps the values' types predictable in a damaged file.
ENTRIES_QUERY = """
SELECT type, ifnull(name, '') || '', ifnull(tbl_name, '') || '', CAST(rootpage AS integer), ifnull(sql, '') || ''
FROM sqlite_master ORDER BY name
"""


class Entry(NamedTuple):
    """A row of `sqlite_master`. A virtual table has no root page."""

    kind: str
    name: str
    root: int
    sql: str


class Column(NamedTuple):
    spelling: str
    type: str
    not_null: bool
    default: str | None
    key_position: int
    is_generated: bool

    @property
    def name(self) -> str:
        return fold(self.spelling)

    @property
    def stored_default(self) -> str | None:
        """The default, quoted if text affinity turns it from a number into text, which a check compares differently."""
        is_text = any(word in self.type for word in ("char", "clob", "text"))
        return f"'{self.default}'" if is_text and self.default and self.default.isdecimal() else self.default


class Schema:
    """Reads a connection once. All names are folded."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self.connection = connection
        self.relations: dict[str, Entry] = {}
        self.entries_by_table: defaultdict[str, list[Entry]] = defaultdict(list)
        for kind, name, table, root, sql in connection.execute(ENTRIES_QUERY):
            entry = Entry(kind, fold(name), root, sql)
            self.entries_by_table[fold(table)].append(entry)
            if kind in ("table", "view") and not entry.name.startswith("sqlite_"):
                self.relations[entry.name] = entry
        self.columns = {name: self._read_columns(name) for name, entry in self.relations.items() if entry.root}
        self.history_tools = {
            table: tool
            for table, columns in self.columns.items()
            if (tool := find_history_tool(table, {column.name: column.type for column in columns}))
        }
        self._name_counts: Counter[tuple[str, str]] = Counter()

    def list_history_roots(self) -> list[int]:
        """Return the root pages that `iter_records` reads. SQLite may answer a query from an index."""
        return [entry.root for table in self.history_tools for entry in self.entries_by_table[table] if entry.root]

    def iter_records(self) -> Iterator[str]:
        yield build_engine_record(DatabaseEngine.SQLITE)
        for name, relation in self.relations.items():
            if relation.root:
                yield from self._describe_table(name, ddl.parse_table(relation.sql))
            elif relation.kind == "view":
                yield from self._describe_view(relation)
            else:  # only its module knows what the arguments mean
                yield build_record("table", name, form="virtual table", opaque=digest(ddl.normalise(relation.sql)))
            for entry in self.entries_by_table[name]:
                if entry.kind == "trigger":
                    yield build_record("trigger", name, entry.name, definition=digest(ddl.normalise(entry.sql)))
        for table, tool in self.history_tools.items():
            query = f"SELECT {', '.join(tool.columns)} FROM {_quote(table)} LIMIT {MAX_HISTORY_ENTRIES + 1}"
            yield build_history_record(table, tool, self.connection.execute(query))

    def _describe_view(self, view: Entry) -> Iterator[str]:
        is_readable = self._can_compile(f"SELECT * FROM {_quote(view.name)}")
        columns = self._read_columns(view.name) if is_readable else []
        has_triggers = len(self.entries_by_table[view.name]) > 1
        opaque = self._digest_uncompiled(view.name, columns) if has_triggers or not is_readable else ""
        yield build_record("table", view.name, form="view", definition=digest(ddl.normalise(view.sql)), opaque=opaque)
        for column in columns:  # without types, which depend on the version of SQLite
            # A column without an alias is named after its expression, which may contain a secret.
            yield build_record("column", view.name, column.name if column.name.isidentifier() else digest(column.name))

    def _describe_table(self, table: str, definition: ddl.TableDefinition) -> Iterator[str]:
        columns = self.columns[table]
        names = [column.name for column in columns]
        yield build_record(
            "table",
            table,
            strict="strict" in definition.options,
            without_rowid="rowid" in definition.options,
            on_conflict=sorted(map(digest, definition.conflict_clauses)),
            opaque=self._digest_uncompiled(table, columns),
        )
        has_key_index = any(origin == "pk" for _, _, _, origin, _ in self._read_pragma("index_list", table))
        for position, column in enumerate(columns):
            is_rowid = bool(column.key_position) and not has_key_index
            generated = definition.generated.get(position)
            collation = definition.collations.get(position)
            yield build_record(
                "column",
                table,
                column.name,
                spelling=column.spelling != column.name and column.spelling,
                type=column.type,
                not_null=column.not_null or is_rowid,
                default=format_default(column.stored_default),
                identity=is_rowid and "by default",
                rowid=is_rowid,  # unlike any other column of a table that is not STRICT, it rejects text
                generated=generated and translate_expression(generated, names).text,
                collation=collation != DEFAULT_COLLATION and collation,
            )
            if is_rowid:
                yield build_record("index", table, self._claim_name(table, "pkey"), columns=[column.name], unique=True)
        for check in definition.checks:
            expression = translate_expression(check.expression, names)
            name = self._claim_name(table, check.name or "_".join([*expression.columns, "check"]))
            yield build_record("check", table, name, columns=expression.columns, expression=expression.text)
        yield from self._describe_indexes(table, definition)
        yield from self._describe_foreign_keys(table, definition)

    def _describe_indexes(self, table: str, definition: ddl.TableDefinition) -> Iterator[str]:
        names = [column.name for column in self.columns[table]]
        statements = {entry.name: entry.sql for entry in self.entries_by_table[table] if entry.kind == "index"}
        for _, index_name, is_unique, origin, _ in self._read_pragma("index_list", table):
            sql = statements.get(fold(index_name))
            index = ddl.parse_index(sql) if sql else ddl.IndexDefinition([], "")
            columns, expressions, used_columns = [], [], set()
            for place, position, _, _, collation, is_key in self._read_pragma("index_xinfo", index_name):
                if is_key and position < 0:
                    expression = translate_expression(index.keys[place], names)
                    expressions.append(expression.text)
                    used_columns.update(expression.columns)
                elif is_key:
                    columns.append(names[position])
                    if is_unique and fold(collation) != definition.collations.get(position, DEFAULT_COLLATION):
                        expressions.append(format_opaque(f"{names[position]} collate {fold(collation)}"))
            predicate = translate_expression(index.predicate, names)
            # SQLite numbers the indexes of constraints, and a rebuild renumbers them.
            name = {"pk": "pkey", "u": "_".join([*columns, "key"])}.get(origin, fold(index_name))
            yield build_record(
                "index",
                table,
                self._claim_name(table, name),
                columns=columns,
                unique=bool(is_unique),
                named=bool(sql),
                expression=", ".join(expressions),
                predicate=index.predicate and predicate.text,
                used_columns=sorted({*used_columns, *predicate.columns}),
            )

    def _describe_foreign_keys(self, table: str, definition: ddl.TableDefinition) -> Iterator[str]:
        rows_by_id = defaultdict(list)
        for key_id, _, *row in self._read_pragma("foreign_key_list", table):
            rows_by_id[key_id].append(row)
        for key_id, rows in rows_by_id.items():
            parent, _, _, on_update, on_delete, _ = rows[0]
            columns = [fold(column) for _, column, *_ in rows]
            is_required = any(column.not_null for column in self.columns[table] if column.name in columns)
            if on_delete == "SET NULL" and is_required:  # it always fails
                on_delete = "RESTRICT"
            referenced_columns = [fold(column) for _, _, column, *_ in rows if column is not None]
            parent_columns = sorted(self.columns.get(fold(parent), ()), key=lambda column: column.key_position)
            primary_key = [column.name for column in parent_columns if column.key_position]
            yield build_record(
                "foreign_key",
                table,
                self._claim_name(table, "_".join([*columns, "fkey"])),
                columns=columns,
                references=[SCHEMA, fold(parent)],
                referenced_columns=referenced_columns or primary_key,
                on_update=REFERENTIAL_ACTIONS[on_update],
                on_delete=REFERENTIAL_ACTIONS[on_delete],
                deferred=definition.deferred[-1 - key_id],  # SQLite numbers them from the last
            )

    def _digest_uncompiled(self, table: str, columns: list[Column]) -> str:
        """Return "" if writes to the table or view compile, and otherwise a digest of what they depend on.

        SQLite accepts a view, trigger or foreign key that fails on every use. Here, that cannot be told apart from one
        that needs a virtual table or one of the application's functions.
        """
        target = _quote(table)
        names = [_quote(column.name) for column in columns if not column.is_generated]
        statements = (
            f"INSERT INTO {target} DEFAULT VALUES",
            f"UPDATE {target} SET {', '.join(f'{name} = {name}' for name in names)}",
            f"DELETE FROM {target}",
        )
        results = [self._can_compile(statement) for statement in statements]
        if all(results):
            return ""
        dependencies: dict[str, str] = {}
        pending = [entry for entry in self.entries_by_table[table] if entry.kind in ("view", "trigger")]
        while pending:
            words = set(map(ddl.unquote, ddl.tokenise(pending.pop().sql)))
            if "*" not in words:  # a trigger names its own table, but is not affected by a new column
                words.discard(table)
            for name in (words & self.relations.keys()) - dependencies.keys():
                dependencies[name] = ddl.normalise(self.relations[name].sql)
                if self.relations[name].kind == "view":
                    pending.append(self.relations[name])
        return digest(repr((results, sorted(dependencies.values()))))

    def _can_compile(self, statement: str) -> bool:
        try:
            self.connection.execute(f"EXPLAIN {statement}").close()
        except self.connection.DatabaseError:
            return False
        return True

    def _read_columns(self, table: str) -> list[Column]:
        return [
            Column(name, " ".join(fold(type_name).split()), bool(not_null), default, key_position, bool(hidden))
            for _, name, type_name, not_null, default, key_position, hidden in self._read_pragma("table_xinfo", table)
        ]

    def _read_pragma(self, pragma: str, name: str) -> list[Any]:
        return self.connection.execute(f"PRAGMA {pragma}({_quote(name)})").fetchall()

    def _claim_name(self, table: str, name: str) -> str:
        """Return a name that is unique in the table. SQLite's constraints can be unnamed, or share a name."""
        self._name_counts[table, name] += 1
        count = self._name_counts[table, name]
        return name if count == 1 else self._claim_name(table, f"{name}{count}")


def _quote(name: str) -> str:
    escaped = name.replace('"', '""')
    return f'"{escaped}"'
