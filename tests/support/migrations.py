"""Runs the SQL of a data migration against rows that a test has stored in their former shape."""

from importlib import import_module

from django.db import connection


def run_sql(sql, params=None):
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # a table with pending trigger events cannot be altered
        cursor.execute(sql, params)
        cursor.execute("SET CONSTRAINTS ALL DEFERRED")


def run_migration_sql(migration, constant="BACKFILL_SQL"):
    """Run a constant of a migration such as "checklists.0007_backfill_kinds"."""
    app, name = migration.split(".")
    run_sql(getattr(import_module(f"apps.{app}.migrations.{name}"), constant))
