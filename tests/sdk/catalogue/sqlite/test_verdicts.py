"""Compares each verdict with what the old release's statements really do after the change."""

import sqlite3

import pytest

from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.sdk.catalogue.sqlite.helpers import connect, migrate

pytestmark = pytest.mark.core

TABLES = {
    "customers": "(id integer PRIMARY KEY, email varchar(50) NOT NULL UNIQUE, nickname text UNIQUE, born date)",
    "orders": """(
        id integer PRIMARY KEY,
        customer_id integer REFERENCES customers ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
        state text NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'paid')),
        quantity integer NOT NULL CHECK (quantity >= 0),
        code text, note text, weight real CHECK (weight > 0), doubled integer AS (quantity * 2)
    )""",
    "tags": "(name text UNIQUE ON CONFLICT IGNORE, uses int)",
    "settings": "(name text PRIMARY KEY, value any) STRICT",
    "codes": "(id int NOT NULL PRIMARY KEY)",
    "audit": "(order_id integer)",
    "posts": "(id integer PRIMARY KEY, body text)",
}
TRIGGER = "CREATE TRIGGER log_order AFTER INSERT ON orders BEGIN INSERT INTO audit VALUES (new.id); END;"
ORDER_PARTS = f"CREATE INDEX by_state ON orders (state); {TRIGGER}"
SCHEMA = f"""
{"".join(f"CREATE TABLE {name} {body};" for name, body in TABLES.items())} {ORDER_PARTS}
CREATE VIEW summary AS SELECT email, state FROM orders JOIN customers ON customers.id = customer_id;
CREATE INDEX by_body ON posts (body);
CREATE VIEW slugs AS SELECT slugify(name) AS slug FROM tags, codes;
CREATE VIRTUAL TABLE search USING fts5(body);
CREATE TRIGGER index_post AFTER INSERT ON posts BEGIN INSERT INTO search (body) VALUES (new.body); END;
"""
OLD_STATEMENTS = (
    "PRAGMA foreign_keys = ON",
    "BEGIN",
    "INSERT INTO orders (customer_id, quantity, code, note) VALUES (1, 0, '007', NULL)",
    "INSERT INTO orders (customer_id, state, quantity, code, note) VALUES (1, 'paid', 1.5, '007', 'fragile')",
    "INSERT INTO customers (email, born) VALUES ('ada@example.com', '1990-01-01'), ('ADA@example.com', NULL)",
    "INSERT INTO customers (email) VALUES ('ada@example.com') ON CONFLICT (email) DO NOTHING",
    "COMMIT",
    "INSERT INTO tags (name, uses) VALUES ('a', 1), ('a', 2)",
    "INSERT INTO settings (name, value) VALUES ('theme', 'dark')",
    "INSERT INTO codes (id) VALUES ('x1')",
    "INSERT INTO posts (body) VALUES ('hello')",
    "UPDATE orders SET state = 'paid' WHERE id = 1",
    "SELECT id, state, quantity, code, note, weight, doubled FROM orders ORDER BY id",
    "SELECT id, email, born FROM customers ORDER BY id",
    "SELECT email, state FROM summary",
    "SELECT name, uses, slug FROM tags, slugs",
    "SELECT rowid, value FROM settings",
    "SELECT body FROM search('hello')",
    "SELECT order_id FROM audit",
    "SELECT state FROM orders INDEXED BY by_state",
    "DELETE FROM customers",
    "SELECT count(*) FROM orders",
)


def rebuild(table, old="", new="", *, options="", keeps_parts=True):
    """Return SQLite's procedure for the changes that ALTER TABLE cannot make."""
    assert old in TABLES[table]
    return f"""
        PRAGMA legacy_alter_table = ON;
        CREATE TABLE new_table {TABLES[table].replace(old, new, 1)} {options};
        DROP TABLE {table};
        ALTER TABLE new_table RENAME TO {table};
        {ORDER_PARTS if table == "orders" and keeps_parts else ""}
    """


def add(column):
    return rebuild("orders", "note text", f"note text, {column}")


BREAKING = {
    "drop column": "ALTER TABLE orders DROP note",
    "rename column": "ALTER TABLE orders RENAME note TO remark",
    "case of column": "ALTER TABLE orders RENAME note TO Note",
    "default compared as text": add("rank text DEFAULT 5 CHECK (rank < 10)"),
    "drop table": "DROP TABLE settings",
    "rename table": "ALTER TABLE settings RENAME TO options",
    "rename table behind view": "ALTER TABLE posts RENAME TO pages; CREATE VIEW posts AS SELECT id, body FROM pages",
    "required column": add("currency text NOT NULL"),
    "required column with NULL default": add("currency text NOT NULL DEFAULT (null)"),
    "column required by check": add("currency text check (currency is not null)"),
    "default violates check": add("rank integer DEFAULT 0 CHECK (rank > 0)"),
    "unique column with default": add("slug text DEFAULT '' UNIQUE"),
    "reference with default": add("post_id integer DEFAULT 9 REFERENCES posts"),
    "set not null": rebuild("orders", "note text", "note text NOT NULL"),
    "drop required default": rebuild("orders", "DEFAULT 'new'"),
    "default for unique column": rebuild("customers", "nickname text", "nickname text DEFAULT ''"),
    "default for checked column": rebuild("orders", "weight real", "weight real DEFAULT 0"),
    "column check": rebuild("orders", "note text", "note text CHECK (length(note) < 3)"),
    "table check": rebuild("tags", "uses int", "uses int, CONSTRAINT popular CHECK (uses > 5)"),
    "tighter check": rebuild("orders", ">= 0", "> 0"),
    "shorter value list": rebuild("orders", ", 'paid'"),
    "case of listed value": rebuild("orders", "'paid'", "'PAID'"),
    "unique index": "CREATE UNIQUE INDEX by_code ON orders (code)",
    "partial unique index": "CREATE UNIQUE INDEX by_code ON orders (code) WHERE state = 'paid'",
    "unique expression": "CREATE UNIQUE INDEX by_email ON customers (lower(email))",
    "unique index without case": "CREATE UNIQUE INDEX by_email ON customers (email COLLATE NOCASE)",
    "index that raises": "CREATE INDEX by_note ON orders (json_extract(note, '$.a'))",
    "column collation": rebuild("customers", "varchar(50)", "varchar(50) COLLATE NOCASE"),
    "drop uniqueness": rebuild("customers", "UNIQUE"),
    "drop conflict clause": rebuild("tags", "ON CONFLICT IGNORE"),
    "foreign key": rebuild("tags", "uses int", "uses int REFERENCES posts"),
    "drop cascade": rebuild("orders", "ON DELETE CASCADE"),
    "immediate foreign key": rebuild("orders", "DEFERRABLE", "NOT DEFERRABLE"),
    "strict": rebuild("orders", options="STRICT"),
    "type in strict table": rebuild("settings", "any", "real"),
    "without rowid": rebuild("settings", options=", WITHOUT ROWID"),
    "key is no longer rowid": rebuild("orders", "id integer", "id bigint"),
    "descending key is no rowid": rebuild("orders", "PRIMARY KEY", "PRIMARY KEY DESC"),
    "key becomes rowid": rebuild("codes", "int", "integer"),
    "text to integer": rebuild("orders", "code text", "code integer"),
    "text to string": rebuild("orders", "code text", "code string"),
    "integer to text": rebuild("tags", "uses int", "uses text"),
    "integer to real": rebuild("tags", "uses int", "uses double"),
    "column becomes generated": rebuild("orders", "note text", "note text AS (code)"),
    "other generation": rebuild("orders", "* 2", "* 3"),
    "required generated column": add("label text NOT NULL AS (lower(note)) STORED"),
    "generated column that raises": add("label text AS (json_extract(note, '$.a')) STORED"),
    "rejecting trigger": "CREATE TRIGGER guard BEFORE UPDATE ON Orders BEGIN SELECT raise(ABORT, 'no'); END",
    "changed trigger": f"DROP TRIGGER log_order; {TRIGGER.replace('new.id', '0')}",
    "rebuild loses trigger": rebuild("orders", keeps_parts=False),
    "rebuild in wrong order": f"""
        ALTER TABLE customers RENAME TO old; CREATE TABLE customers {TABLES["customers"]}; DROP TABLE old
    """,
    "drop view": "DROP VIEW summary",
    "drop hinted index": "DROP INDEX by_state",
    "changed view": "DROP VIEW summary; CREATE VIEW summary AS SELECT note AS email, state FROM orders",
    "column makes view ambiguous": "ALTER TABLE orders ADD email text",
    "drop virtual table": "DROP TABLE search",
}
BREAKING_UNKNOWN = {
    "column breaks trigger": "ALTER TABLE audit ADD actor text",
    "column breaks view with custom function": "ALTER TABLE codes ADD name text",
    "reference to missing table": "ALTER TABLE orders ADD shop_id integer REFERENCES shops",
    "reference to column that is not unique": "ALTER TABLE orders ADD post text REFERENCES posts (body)",
    "changed virtual table": "DROP TABLE search; CREATE VIRTUAL TABLE search USING fts5(title)",
    "any to integer in strict table": rebuild("settings", "any", "integer"),
}
HARMLESS = {
    "new table": "CREATE TABLE refunds (id integer PRIMARY KEY AUTOINCREMENT, order_id int NOT NULL REFERENCES orders)",
    "new view": "CREATE VIEW notes AS SELECT note FROM orders",
    "new virtual table": "CREATE VIRTUAL TABLE notes USING fts5(note)",
    "nullable column": "ALTER TABLE orders ADD currency text",
    "column beside search trigger": "ALTER TABLE posts ADD title text",
    "column with default": "ALTER TABLE orders ADD currency text NOT NULL DEFAULT 'EUR'",
    "nullable checked column": add('"rank" integer unsigned NULL CHECK ("rank" >= 0)'),
    "default satisfies check": add("rank integer NOT NULL DEFAULT 0 CHECK (rank >= 0)"),
    "nullable JSON column": add('"data" text NULL CHECK ((JSON_VALID("data") OR "data" IS NULL))'),
    "nullable unique column": add("slug text UNIQUE"),
    "nullable reference": add("payer_id integer REFERENCES customers (id)"),
    "generated column": add("label text GENERATED ALWAYS AS (lower(note)) VIRTUAL"),
    "index": "CREATE INDEX by_code ON orders (code COLLATE NOCASE DESC)",
    "partial expression index": "CREATE INDEX by_note ON orders (lower(note) DESC) WHERE note IS NOT NULL",
    "wider unique index": "CREATE UNIQUE INDEX by_email ON customers (email, born)",
    "constraint to index": f"{rebuild('customers', 'UNIQUE')} CREATE UNIQUE INDEX by_email ON customers (email)",
    "same rebuild": rebuild("orders"),
    "respelled check": rebuild("orders", "CHECK (quantity >= 0)", "constraint c check(([Quantity]>=0 /* ) */))"),
    "explicit parent key": rebuild("orders", "customers", '"Customers" (ID)'),
    "reordered columns": rebuild("orders", "code text, note text", "note text, code text"),
    "shorter varchar": rebuild("customers", "(50)", "(5)"),
    "varchar to text": rebuild("customers", "varchar(50)", "TEXT"),
    "integer to smallint": rebuild("orders", "quantity integer", "quantity smallint"),
    "longer value list": rebuild("orders", "'paid'", "'paid', 'sent'"),
    "drop check": rebuild("orders", "CHECK (quantity >= 0)"),
    "drop not null": rebuild("orders", "integer NOT NULL", "integer"),
    "default for plain column": rebuild("orders", "code text", "code text DEFAULT ''"),
    "default for required column": rebuild("orders", "quantity integer", "quantity integer DEFAULT 1"),
    "autoincrement": rebuild("orders", "PRIMARY KEY", "PRIMARY KEY AUTOINCREMENT"),
    "maintenance": "ANALYZE; VACUUM; PRAGMA journal_mode = WAL",
}
HARMLESS_UNKNOWN = {
    "date to datetime": rebuild("customers", "born date", "born datetime"),
    "column under view with custom function": "ALTER TABLE tags ADD colour text",
}
FALSE_WARNINGS = {
    "drop index": "DROP INDEX by_body",
    "looser check": rebuild("orders", ">= 0", ">= -1"),
    "listed default": add("size text DEFAULT 's' CHECK (size IN ('s', 'm'))"),
    "harmless trigger": "CREATE TRIGGER noop AFTER UPDATE ON orders BEGIN SELECT 1; END",
    "generated arithmetic": add("tripled integer AS (quantity * 3)"),
    "compound predicate": "CREATE INDEX by_code ON orders (code) WHERE quantity > 0 AND state = 'new'",
    "no longer strict": rebuild("settings", "STRICT"),
    "wider view": """
        DROP VIEW summary;
        CREATE VIEW summary AS SELECT email, state, code FROM orders JOIN customers ON customers.id = customer_id
    """,
}
CASES = [
    pytest.param(migration, breaks, warning, id=name)
    for migrations, breaks, warning in (
        (BREAKING, True, Severity.MAY_BREAK),
        (BREAKING_UNKNOWN, True, Severity.UNKNOWN),
        (HARMLESS, False, None),
        (HARMLESS_UNKNOWN, False, Severity.UNKNOWN),
        (FALSE_WARNINGS, False, Severity.MAY_BREAK),
    )
    for name, migration in migrations.items()
]


def run_old_statements(path):
    """Return their results as text, which tells 1 from 1.0, or None if one fails."""
    with connect(path) as connection:
        connection.row_factory = sqlite3.Row
        try:
            return repr([list(map(dict, connection.execute(statement))) for statement in OLD_STATEMENTS])
        except sqlite3.DatabaseError:
            return None


@pytest.fixture(scope="module")
def old_release(tmp_path_factory):
    path = tmp_path_factory.mktemp("sqlite") / "shop.db"
    return migrate(path, SCHEMA), path.read_bytes(), run_old_statements(path)


@pytest.mark.parametrize(("migration", "breaks", "warning"), CASES)
def test_verdict_matches_what_old_statements_do(tmp_path, old_release, migration, breaks, warning):
    target, content, results = old_release
    path = tmp_path / "shop.db"
    path.write_bytes(content)

    changes = compare_catalogues(target, migrate(path, migration))

    assert results is not None
    assert (run_old_statements(path) != results) == breaks
    warnings = (change.severity for change in changes if change.severity in (Severity.MAY_BREAK, Severity.UNKNOWN))
    assert next(warnings, None) == warning, changes


@pytest.mark.parametrize("action", ["RESTRICT", "SET NULL", "SET DEFAULT"])
def test_new_table_whose_rows_block_deletes_is_data_dependent(tmp_path, action):
    path = tmp_path / "shop.db"
    target = migrate(path, "CREATE TABLE orders (id integer PRIMARY KEY)")
    present = migrate(path, f"CREATE TABLE refunds (order_id NOT NULL REFERENCES orders ON DELETE {action})")
    assert compare_catalogues(target, present)[0].severity is Severity.DATA_DEPENDENT


@pytest.mark.parametrize(
    ("table", "columns", "row", "code"),
    [
        ("alembic_version", "(version_num VARCHAR(32) PRIMARY KEY)", "'b2'", "migration_history_ahead"),
        ("revisions", "(version_num VARCHAR(32) PRIMARY KEY) WITHOUT ROWID", "'b2'", "migration_history_ahead"),
        ("django_migrations", "(app text, name text)", "'shop', '0002'", "migrations_applied"),
        ("schema_migrations", "(version varchar PRIMARY KEY)", "'2026'", "migrations_applied"),
        ("schema_migrations", "(version uint64, dirty bool)", "2, true", "migration_failed"),
        ("_sqlx_migrations", "(version bigint, success boolean)", "2, true", "migration_history_ahead"),
        ("_prisma_migrations", "(migration_name, finished_at, rolled_back_at)", "'a', NULL, NULL", "migration_failed"),
        ("DATABASECHANGELOGLOCK", "(LOCKED boolean)", "1", "migration_failed"),
    ],
)
def test_migration_history_is_compared(tmp_path, table, columns, row, code):
    target = migrate(tmp_path / "shop.db", f"CREATE TABLE {table} {columns}")
    present = migrate(tmp_path / "shop.db", f"INSERT INTO {table} VALUES ({row})")
    assert [change.code for change in compare_catalogues(target, present)] == [code]
