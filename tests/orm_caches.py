"""Caches what Django and psycopg derive again for each column of each query. The SQL is the same as without them."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from django.apps import apps
from django.db.models.expressions import Col
from django.db.models.options import Options
from django.db.models.sql.compiler import SQLCompiler
from psycopg import _queries

MAX_CACHED_STATEMENTS = 4000
_default_columns: dict[tuple[Options[Any], str], list[Col]] = {}
django_get_default_columns, django_compile = SQLCompiler.get_default_columns, SQLCompiler.compile


def configure() -> None:
    """Apply the caches in this process."""
    SQLCompiler.get_default_columns = get_default_columns
    SQLCompiler.compile = compile_node
    # psycopg parses the placeholders of only 128 statements once, and those of a long statement every time.
    _queries._query2pg = lru_cache(MAX_CACHED_STATEMENTS)(_queries._query2pg_nocache)
    _queries.MAX_CACHED_STATEMENT_LENGTH = 50_000


def get_default_columns(
    compiler: SQLCompiler,
    select_mask: Any,
    start_alias: str | None = None,
    opts: Options[Any] | None = None,
    from_parent: Any = None,
) -> list[Col]:
    """Reuse a model's columns, unless some are deferred, need a join, or belong to a migration's temporary model."""
    opts = opts or compiler.query.get_meta()
    if select_mask or opts is None or opts.parents or opts.apps is not apps:
        return django_get_default_columns(compiler, select_mask, start_alias, opts, from_parent)
    alias = start_alias or compiler.query.get_initial_alias()
    if (opts, alias) not in _default_columns:
        _default_columns[opts, alias] = django_get_default_columns(compiler, select_mask, alias, opts)
    return _default_columns[opts, alias].copy()


def compile_node(compiler: SQLCompiler, node: Any) -> tuple[str, Any]:
    """Compile a node as Django does, with a shortcut for a column of a table that the query has already named."""
    if type(node) is Col and (table := compiler.quote_cache.get(node.alias)):
        return f'{table}."{node.target.column}"', []
    as_sql = getattr(node, f"as_{compiler.connection.vendor}", None) or node.as_sql
    return as_sql(compiler, compiler.connection)
