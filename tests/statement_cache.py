"""Enlarges psycopg's cache of parsed statements, which the suite's many distinct queries overflow."""

from functools import lru_cache

from psycopg import _queries

MAX_CACHED_STATEMENTS = 4000


def configure() -> None:
    """By default, psycopg keeps 128 statements, and parses a long one every time."""
    _queries._query2pg = lru_cache(MAX_CACHED_STATEMENTS)(_queries._query2pg_nocache)
    _queries.MAX_CACHED_STATEMENT_LENGTH = 50_000
