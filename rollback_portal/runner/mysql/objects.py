"""Turns the rows of `information_schema` into catalogue records."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from rollback_portal.runner.catalogue.expressions import format_opaque, translate_expression
from rollback_portal.runner.catalogue.records import REFERENTIAL_ACTIONS, SCHEMA, build_record, format_default

Row = dict[str, str]
Sections = defaultdict[str, list[Row]]

TABLE_FORMS = {"VIEW": "view", "SEQUENCE": "sequence"}
# InnoDB treats NO ACTION as RESTRICT, and which one it prints depends on how the key was added.
ACTIONS = REFERENTIAL_ACTIONS | {"NO ACTION": REFERENTIAL_ACTIONS["RESTRICT"]}
UUID_TYPES = ("uuid", "char(36)", "varchar(36)")
HIDDEN_BODY = "only its definer or root may read its body. Give the database's container the root password"
# A display width has no effect, except with ZEROFILL, and except that drivers read tinyint(1) as a boolean.
_DISPLAY_WIDTH_RE = re.compile(r"^(?!tinyint\(1\))([a-z]*int)\([0-9]+\)(?!.*zerofill)")
_CONSTANT_OR_TIME_RE = re.compile(
    r"NULL|true|false|-?[0-9][0-9a-fx.]*+|[bx]?'(?:[^'\\]|''|\\.)*+'|_[a-z0-9]{1,8}\\'[^'\\]*+\\'"
    r"|(?:current_timestamp|now|curdate)(?:\([0-6]?\))?",
    re.IGNORECASE,
)
_LABEL_RE = re.compile(r"'((?:[^']|'')*+)'")
_JSON_CHECK_RE = re.compile(r"json_valid\((`[^`]+`)\)")
_MYSQL_STRING_RE = re.compile(r"\b_(?:utf8mb[34]|latin1)\\'([^'\\]*)\\'")


def group_rows(rows: Iterable[Row], field: str) -> Sections:
    """Group rows by a field, in the order of their positions if they have any."""
    groups: Sections = defaultdict(list)
    for row in sorted(rows, key=lambda row: int(row.get("ordinal_position", 0))):
        groups[row[field]].append(row)
    return groups


def iter_table_records(name: str, table: Sections, columns_without_default: Collection[str]) -> Iterator[str]:
    """Yield the records of a table or view and its parts."""
    row = table["tables"][0]
    yield build_record(
        "table",
        name,
        form=TABLE_FORMS.get(row["table_type"]),
        storage_engine=row["engine"],
        versioned=row["table_type"] == "SYSTEM VERSIONED",
        definition=next((part["definition"] for part in table["views"] + table["partitions"]), None),
    )
    for column in table["columns"]:
        if table["views"]:  # changes to the underlying columns are reported for their tables
            yield build_record("column", name, column["column_name"].lower())
        else:
            yield _build_column(name, column, no_default=column["column_name"] in columns_without_default)
    column_names = [column["column_name"].lower() for column in table["columns"]]
    for parts in group_rows(table["indexes"], "index_name").values():
        yield _build_index(name, parts, column_names)
    for checks in group_rows(table["checks"], "constraint_name").values():
        yield _build_check(name, checks, column_names)
    key_columns = group_rows(table["key_columns"], "constraint_name")
    for key in table["foreign_keys"]:
        yield _build_foreign_key(name, key, key_columns[key["constraint_name"]])
    for trigger in table["triggers"]:
        yield build_record("trigger", name, trigger["trigger_name"], definition=trigger["definition"])
    for partition in table["partitions"]:
        yield build_record("partition", name, partition["partition_name"], definition=partition["bounds"])


def iter_routine_records(catalogue: Sections) -> Iterator[str]:
    parameters = group_rows(catalogue["parameters"], "specific_name")
    for routine in catalogue["routines"]:
        yield build_record(
            routine["routine_type"].lower(),
            routine["routine_name"].lower(),
            result=routine["dtd_identifier"],
            parameters=[
                f"{parameter['parameter_mode']} {parameter['dtd_identifier']}"
                for parameter in parameters[routine["routine_name"]]
                if parameter["routine_type"] == routine["routine_type"]
            ],
            definition=routine["definition"],
            unknown=None if routine["definition"] else HIDDEN_BODY,
        )


def _build_column(table: str, row: Row, *, no_default: bool) -> str:
    name, extra = row["column_name"], row["extra"].lower()
    not_null = row["is_nullable"] == "NO"
    labels = _LABEL_RE.findall(row["column_type"])
    default_sql = bytes.fromhex(row["default"]).decode(errors="backslashreplace")
    default = format_default(default_sql)
    if row["data_type"] == "enum" and not_null and not default:  # the only implicit default in strict mode
        default = format_default(f"'{labels[0]}'")
    is_uuid = default_sql == "uuid()" and row["column_type"] in UUID_TYPES
    is_storable = is_uuid or _CONSTANT_OR_TIME_RE.fullmatch(default_sql or "NULL")
    return build_record(
        "column",
        table,
        name.lower(),
        spelling=None if name == name.lower() else name,
        type=row["data_type"] if labels else _DISPLAY_WIDTH_RE.sub(r"\1", row["column_type"]),
        labels=[label.replace("''", "'") for label in labels],
        not_null=not_null,
        default=default,
        no_default=no_default,
        computed_default=None if is_storable else default,
        identity="by default" if "auto_increment" in extra else None,
        # Always opaque, because even a copy of another column fails if it does not fit this column's type.
        generated=format_opaque(row["generation_expression"]) if row["generation_expression"] else None,
        collation=row["collation_name"].replace("utf8_", "utf8mb3_"),
        set_on_update="on update" in extra,
        invisible="invisible" in extra,
        srid=row["srid"],
    )


def _build_index(table: str, parts: list[Row], column_names: list[str]) -> str:
    index = parts[0]
    expressions = [translate_expression(part["expression"], column_names) for part in parts if part["expression"]]
    return build_record(
        "index",
        table,
        index["index_name"].lower(),
        columns=[part["column_name"].lower() for part in parts if part["column_name"]],
        prefixes=sorted(f"{part['column_name'].lower()}({part['sub_part']})" for part in parts if part["sub_part"]),
        expression=", ".join(expression.text for expression in expressions),
        used_columns=[column for expression in expressions for column in expression.columns],
        unique=index["non_unique"] == "0",
        fulltext=index["index_type"] == "FULLTEXT",
        invisible=bool(index["invisible"]),
    )


def _build_check(table: str, checks: list[Row], column_names: list[str]) -> str:
    """Return one record for the checks with one name. In MariaDB, a column's and the table's can share it."""
    sql = " and ".join(sorted(f"({check['check_clause']})" for check in checks))
    if match := _JSON_CHECK_RE.fullmatch(sql[1:-1]):  # MariaDB adds it to every JSON column, and NULL passes it
        sql = f"{match[1]} is null or {sql}"
    expression = translate_expression(_MYSQL_STRING_RE.sub(r"'\1'", sql), column_names)
    name = checks[0]["constraint_name"]
    return build_record("check", table, name, columns=expression.columns, expression=expression.text)


def _build_foreign_key(table: str, key: Row, columns: list[Row]) -> str:
    return build_record(
        "foreign_key",
        table,
        key["constraint_name"],
        columns=[column["column_name"].lower() for column in columns],
        references=[columns[0]["other_database"] or SCHEMA, columns[0]["referenced_table_name"]],
        referenced_columns=[column["referenced_column_name"].lower() for column in columns],
        on_delete=ACTIONS[key["delete_rule"]],
        on_update=ACTIONS[key["update_rule"]],
    )
