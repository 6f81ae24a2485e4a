"""Reads the structure and the migration histories of a MySQL or MariaDB database through its command-line client."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping

from rollback_portal.runner.catalogue.histories import build_history_record, find_history_tool
from rollback_portal.runner.catalogue.records import build_engine_record, build_record, digest
from rollback_portal.runner.mysql import queries
from rollback_portal.runner.mysql.objects import Sections, iter_routine_records, iter_table_records
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.targets.base import JobRejectedError

RunSql = Callable[[str], str]

MIN_MARIADB_VERSION = (10, 6)
MIN_MYSQL_VERSION = (8, 0, 16)
# Without these, information_schema omits objects and reports no error.
REQUIRED_PRIVILEGES = frozenset({"SELECT", "SHOW VIEW", "TRIGGER", "EXECUTE"})
MAX_STATEMENTS_PER_SCRIPT = 150
UNEXPECTED_OUTPUT_MESSAGE = "Unexpected output from the database client. Remove output options from its option files."
_CREATE_TABLE_RE = re.compile(r"^([^\t\n]+)\tCREATE TABLE .*\n((?:  .*\n)+)", re.MULTILINE)
# MySQL never prints DEFAULT NULL for TEXT and BLOB, and an ENUM can always be omitted.
_NO_DEFAULT_RE = re.compile(
    r"^  `([^`]+)` (?![a-z]*(?:text|blob)|enum|.* (?:NOT NULL|DEFAULT|GENERATED|AUTO_INCREMENT)\b)", re.MULTILINE
)


def read_records(run_sql: RunSql) -> list[str]:
    """Return the database's catalogue records. Raises JobRejectedError.

    `run_sql` runs a script in a new session, with the client's options `--batch --raw --skip-column-names
    --binary-mode`, and returns the output.
    """
    session = _parse_output(run_sql(queries.SETTINGS + queries.SERVER_QUERY))
    if not session["server"]:
        raise JobRejectedError(UNEXPECTED_OUTPUT_MESSAGE)
    server = session["server"][0]
    is_mariadb = "MariaDB" in server["version"]
    version = tuple(map(int, re.findall(r"[0-9]+", server["version"])))
    if version < (MIN_MARIADB_VERSION if is_mariadb else MIN_MYSQL_VERSION):
        raise JobRejectedError("Reading the schema requires MariaDB 10.6 or MySQL 8.0.16. Upgrade the database.")
    if missing := REQUIRED_PRIVILEGES - {row["privilege_type"] for row in session["privileges"]}:
        raise JobRejectedError(
            f"The database user cannot see the whole schema. Grant it {', '.join(sorted(missing))} on the database, "
            "directly and not through a role."
        )

    def run_query(sql: str) -> str:
        return run_sql((queries.MARIADB_SETTINGS if is_mariadb else queries.MYSQL_SETTINGS) + sql)

    query = queries.MARIADB_QUERY if is_mariadb else queries.MYSQL_QUERY
    catalogue = _parse_output(run_query(query))
    tables = _group_by_table(catalogue)
    histories = list(_read_histories(run_query, tables))
    columns_without_default = {} if is_mariadb else _find_dropped_defaults(run_query, tables)
    # No transaction gives a consistent view of information_schema, so a second read has to confirm the first.
    if _group_by_table(_parse_output(run_query(query))) != _group_by_table(catalogue):
        raise JobRejectedError("The schema changed while it was being read. Try again after the migration.")

    records = [
        build_engine_record(DatabaseEngine.MYSQL),
        build_record("setting", "sql_mode", labels=sorted(filter(None, server["sql_mode"].split(",")))),
        *histories,
        *iter_routine_records(catalogue),
    ]
    for name, table in tables.items():
        # MariaDB only warns about a table that it cannot open, which would look as if its columns had been dropped.
        if not table["tables"] or not (table["columns"] or table["views"]):
            raise JobRejectedError(f"The table “{name}” is locked or damaged. If that lasts, run CHECK TABLE on it.")
        records += iter_table_records(name, table, columns_without_default.get(name, ()))
    return records


def _parse_output(output: str) -> Sections:
    sections: Sections = defaultdict(list)
    try:
        for line in sorted(filter(None, output.split("\n"))):
            section, row = json.loads(line)
            sections[section].append(row)
    except (TypeError, ValueError):
        raise JobRejectedError(UNEXPECTED_OUTPUT_MESSAGE) from None
    return sections


def _group_by_table(catalogue: Sections) -> dict[str, Sections]:
    tables: dict[str, Sections] = {}
    for section, rows in catalogue.items():
        for row in rows:
            if name := row.get("table_name"):
                tables.setdefault(name, defaultdict(list))[section].append(row)
    return tables


def _run_in_batches(run_query: RunSql, statements: list[str]) -> str:
    starts = range(0, len(statements), MAX_STATEMENTS_PER_SCRIPT)
    return "\n".join(run_query("".join(statements[start : start + MAX_STATEMENTS_PER_SCRIPT])) for start in starts)


def _read_histories(run_query: RunSql, tables: Mapping[str, Sections]) -> Iterator[str]:
    tools = {}
    for name, table in tables.items():
        tool = find_history_tool(name, {column["column_name"]: column["data_type"] for column in table["columns"]})
        if tool and not table["views"]:
            tools[name] = tool
    statements = [queries.build_history_query(digest(name), name, tool) for name, tool in tools.items()]
    sections = _parse_output(_run_in_batches(run_query, statements))
    for name, tool in tools.items():
        rows = [[row[column] or None for column in tool.columns] for row in sections[digest(name)]]
        yield build_history_record(name, tool, rows)


def _find_dropped_defaults(run_query: RunSql, tables: Mapping[str, Sections]) -> dict[str, list[str]]:
    """Return each table's nullable columns that an insert may not omit.

    In MySQL, DROP DEFAULT also removes the default of NULL. Only SHOW CREATE TABLE reveals that.
    """
    statements = [f"SHOW CREATE TABLE {queries.quote(name)};\n" for name, table in tables.items() if not table["views"]]
    definitions = _CREATE_TABLE_RE.findall(_run_in_batches(run_query, statements))
    return {name: _NO_DEFAULT_RE.findall(body) for name, body in definitions}
