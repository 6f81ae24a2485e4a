from dataclasses import replace

from rollback_portal.runner.mysql.reader import read_records
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from rollback_portal.sdk.shared.catalogue.reader import parse_records
from rollback_portal.sdk.shared.catalogue.repairs import add_repairs


def reset_database(server, schema=""):
    """Return a client for a new database, on a server in its default SQL mode."""
    server.run(
        "SET GLOBAL sql_mode = DEFAULT; SET sql_mode = DEFAULT; DROP DATABASE IF EXISTS my_shop;"
        f"CREATE DATABASE my_shop COLLATE utf8mb4_general_ci; USE my_shop; {schema}"
    )
    return replace(server, database="my_shop")


def take_snapshot(database):
    return parse_records(read_records(database.run))


def compare_after(database, migration):
    target = take_snapshot(database)
    database.run(migration)
    present = take_snapshot(database)
    return add_repairs(compare_catalogues(target, present), target, present)


def get_verdicts(changes):
    return {change.code: change.severity for change in changes}
