"""Regenerates the schema baseline: `python -m tests.portal.schema_dump`.

The migrations are replayed on the oldest supported PostgreSQL, whose dump also loads on newer versions.
"""

from __future__ import annotations

import os
import re
import secrets

import psycopg
from cryptography.fernet import Fernet

from apps.core.database_functions import NAME_PREFIX
from apps.portal.database.schema_baseline import BASELINE_FILE
from rollback_portal.instance.databases.postgres import DATABASE, OWNER_ROLE
from tests.database_cleanup import drop_database
from tests.instance.external_postgres import ExternalPostgres, external_postgres

HEADER = "-- Generated from the migrations by `python -m tests.portal.schema_dump`. Do not edit.\n\n"
# `migrate` fills these itself, with IDs and timestamps that vary between installations.
RUNTIME_TABLES = ("auth_permission", "django_content_type", "django_migrations")
# Comments, psql commands, session settings and unused sequences. Only whole sections match, not function bodies.
PREAMBLE_RE = re.compile(r"\A.*?(?=^--\n-- Name: )", re.DOTALL | re.MULTILINE)
BOILERPLATE_RE = re.compile(
    r"^--\n-- (?:Name: |Data for Name: |PostgreSQL database dump).*\n--\n\n+"
    r"|^(?:\\unrestrict .*|SET default_table.*|SELECT pg_catalog\.setval\(.*, 1, false\);)\n+",
    re.MULTILINE,
)


def connect(server: ExternalPostgres, user: str = OWNER_ROLE, database: str = DATABASE) -> psycopg.Connection:
    """Open an autocommit connection to the server."""
    return psycopg.connect(host=str(server.sockets), port=5432, user=user, dbname=database, autocommit=True)


def recreate_database(server: ExternalPostgres) -> None:
    """Replace the server's database with an empty one."""
    with connect(server, "postgres", "postgres") as connection:
        drop_database(connection, DATABASE)
        connection.execute(f"CREATE DATABASE {DATABASE} OWNER {OWNER_ROLE}")


def dump_database(server: ExternalPostgres) -> str:
    """Return the schema and rows as plain SQL. Of `RUNTIME_TABLES`, only the migration names are included."""
    exclusions = [f"--exclude-table-data={name}" for table in RUNTIME_TABLES for name in (table, f"{table}_id_seq")]
    login = (f"--host={server.sockets}", "--port=5432", f"--username={OWNER_ROLE}", DATABASE)
    dump = server.run(server.bin / "pg_dump", "--no-owner", "--column-inserts", "--encoding=UTF8", *exclusions, *login)
    with connect(server) as connection:
        applied = sorted(connection.execute("SELECT app, name FROM django_migrations"))
    values = ",\n".join(f"    ('{app}', '{name}', now())" for app, name in applied)
    statements = BOILERPLATE_RE.sub("", PREAMBLE_RE.sub("", dump)).replace(";\n\n\n", ";\n\n")
    return f"{statements}INSERT INTO public.django_migrations (app, name, applied) VALUES\n{values};\n"


def drop_generated_functions(server: ExternalPostgres) -> None:
    """Drop the functions that `migrate` generates from ORM expressions. In a baseline, they would go out of date."""
    with connect(server) as connection:
        functions = connection.execute("SELECT proname FROM pg_proc WHERE starts_with(proname, %s)", [NAME_PREFIX])
        connection.execute(f"DROP FUNCTION {', '.join(name for (name,) in functions)}")


def main() -> None:
    """Replay the migrations on a temporary server and write its dump to the baseline file."""
    os.environ.update(SECRET_KEY=secrets.token_urlsafe(64), ENCRYPTION_KEYS=Fernet.generate_key().decode())
    with external_postgres() as server:
        server.create_cluster("baseline")
        server.manage("migrate", "--database=owner", "--skip-baseline", "--skip-checks")
        drop_generated_functions(server)
        BASELINE_FILE.write_text(HEADER + dump_database(server), encoding="utf-8")


if __name__ == "__main__":
    main()
