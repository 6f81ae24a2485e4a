"""The fixed statements that read a MySQL or MariaDB catalogue. Each row is a JSON array: a section and its fields."""

# ruff: noqa: S608 # built from constants and quoted names
from __future__ import annotations

from rollback_portal.runner.postgres.catalogue_query import (
    LOCK_TIMEOUT_SECONDS,
    MAX_HISTORY_ENTRIES,
    MAX_OBJECTS,
    STATEMENT_TIMEOUT_SECONDS,
)
from rollback_portal.runner.postgres.migration_tools import MigrationTool

# The SQL mode and the time zone affect how definitions are printed. With autocommit, no lock outlasts its statement.
SETTINGS = (
    "SET SESSION sql_mode = '', time_zone = '+00:00', sql_quote_show_create = 1, autocommit = 1, "
    f"sql_select_limit = {MAX_OBJECTS + 1}, lock_wait_timeout = {LOCK_TIMEOUT_SECONDS};\n"
    "SET SESSION TRANSACTION READ ONLY;\n"
)
MARIADB_SETTINGS = f"{SETTINGS}SET SESSION max_statement_time = {STATEMENT_TIMEOUT_SECONDS};\n"
MYSQL_SETTINGS = f"{SETTINGS}SET SESSION max_execution_time = {STATEMENT_TIMEOUT_SECONDS * 1000};\n"


def quote(name: str) -> str:
    return f"`{name.replace('`', '``')}`"


def _select(section: str, source: str, /, *columns: str, **expressions: str) -> str:
    """Return a statement whose fields are all text, with "" for NULL."""
    fields = {column: column for column in columns} | expressions
    pairs = ", ".join(f"'{name}', COALESCE(CONVERT({sql} USING utf8mb4), '')" for name, sql in fields.items())
    return f"SELECT JSON_ARRAY('{section}', JSON_OBJECT({pairs})) FROM {source};\n"


def _in_database(view: str, schema_column: str = "table_schema") -> str:
    return f"information_schema.{view} WHERE {schema_column} = DATABASE()"


def _digest(*columns: str) -> str:
    return f"LEFT(SHA2(CONCAT_WS(';', {', '.join(f'HEX({column})' for column in columns)}), 256), 16)"


_IS_OWN_GRANT = "CAST(REPLACE(grantee, '''', '') AS BINARY) = CAST(CURRENT_USER() AS BINARY)"
SERVER_QUERY = "".join((
    _select("server", "DUAL", version="VERSION()", sql_mode="@@GLOBAL.sql_mode"),
    _select("privileges", f"information_schema.user_privileges WHERE {_IS_OWN_GRANT}", "privilege_type"),
    _select(
        "privileges", f"information_schema.schema_privileges WHERE {_IS_OWN_GRANT} AND DATABASE() LIKE table_schema",
        "privilege_type",
    ),
))  # fmt: skip

# The reader joins these, because MariaDB opens the tables of every database to join two of its catalogue views.
_COMMON_QUERY = "".join((
    _select("tables", _in_database("tables"), "table_name", "table_type", "engine"),
    _select(
        "views", _in_database("views"), "table_name",
        definition=_digest("view_definition", "check_option", "security_type", "is_updatable"),
    ),
    _select(
        "partitions", f"{_in_database('partitions')} AND partition_name IS NOT NULL", "table_name", "partition_name",
        definition=_digest("partition_method", "partition_expression"), bounds=_digest("partition_description"),
    ),
    _select(
        "foreign_keys", _in_database("referential_constraints", "constraint_schema"),
        "table_name", "constraint_name", "delete_rule", "update_rule",
    ),
    _select(
        "key_columns", f"{_in_database('key_column_usage')} AND referenced_table_name IS NOT NULL",
        "table_name", "constraint_name", "column_name", "ordinal_position", "referenced_table_name",
        "referenced_column_name", other_database="NULLIF(referenced_table_schema, table_schema)",
    ),
    _select(
        "triggers", _in_database("triggers", "event_object_schema"), "trigger_name", table_name="event_object_table",
        definition=_digest("action_timing", "event_manipulation", "action_order", "action_statement"),
    ),
    _select(
        "routines", _in_database("routines", "routine_schema"), "routine_name", "routine_type", "dtd_identifier",
        definition=f"IF(routine_definition <> '', {_digest('routine_definition', 'security_type')}, NULL)",
    ),
    _select(
        "parameters", f"{_in_database('parameters', 'specific_schema')} AND ordinal_position > 0",
        "specific_name", "routine_type", "ordinal_position", "parameter_mode", "dtd_identifier",
    ),
))  # fmt: skip
_COLUMN_FIELDS = (
    *("table_name", "column_name", "data_type", "column_type", "is_nullable"),
    *("collation_name", "extra", "generation_expression"),
)
_INDEX_FIELDS = ("table_name", "index_name", "column_name", "non_unique", "sub_part", "index_type")

# Defaults are hexadecimal, because that of a binary column need not be valid text.
MARIADB_QUERY = "".join((
    _COMMON_QUERY,
    _select("columns", _in_database("columns"), *_COLUMN_FIELDS, default="HEX(column_default)", srid="NULL"),
    _select(
        "indexes", _in_database("statistics"), *_INDEX_FIELDS,
        ordinal_position="seq_in_index", expression="NULL", invisible="NULLIF(ignored, 'NO')",
    ),
    _select(
        "checks", _in_database("check_constraints", "constraint_schema"),
        "table_name", "constraint_name", "check_clause",
    ),
))  # fmt: skip
# Unlike MariaDB, MySQL does not quote a default that is a string.
_MYSQL_DEFAULT = "HEX(IF(numeric_precision OR extra LIKE 'DEFAULT%', column_default, QUOTE(column_default)))"
MYSQL_QUERY = "".join((
    _COMMON_QUERY,
    _select("columns", _in_database("columns"), *_COLUMN_FIELDS, default=_MYSQL_DEFAULT, srid="srs_id"),
    _select(
        "indexes", _in_database("statistics"), *_INDEX_FIELDS, "expression",
        ordinal_position="seq_in_index", invisible="NULLIF(is_visible, 'YES')",
    ),
    _select(
        "checks",
        "information_schema.check_constraints JOIN information_schema.table_constraints "
        "USING (constraint_schema, constraint_name) "
        "WHERE table_schema = DATABASE() AND constraint_type = 'CHECK' AND enforced = 'YES'",
        "table_name", "constraint_name", "check_clause",
    ),
))  # fmt: skip


def build_history_query(section: str, table: str, tool: MigrationTool) -> str:
    # Adding 0 turns a flag of type BIT into a number.
    fields = {name: quote(name) if tool.failed.get(name) is None else f"{quote(name)} + 0" for name in tool.columns}
    return _select(section, f"{quote(table)} LIMIT {MAX_HISTORY_ENTRIES + 1}", **fields)
