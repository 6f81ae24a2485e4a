"""Reuses the SELECT list and ORDER BY clause of plain model queries, which Django compiles again for every query.

That was a fifth of the Python time of database tests. The SQL is unchanged, and no results are cached.
"""

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any

from django.db.backends.postgresql import compiler
from django.db.models.sql import Query

DjangoCompiler = compiler.SQLCompiler


@dataclass
class CompiledClauses:
    """The clauses of a query, and its joins after `select_related` and the ordering have added theirs."""

    select: Any
    order_by: Any
    meta_ordering: Any
    converters: Any
    joins: Query


def get_cache_key(query: Query) -> Hashable | None:
    """Return everything that the clauses depend on, or None unless the query selects and orders by model fields."""
    if (
        not query.default_cols
        or query.model is None
        or query.selected is not None
        or query.annotations
        or query.extra
        or query.extra_order_by
        or query.combinator
        or query.group_by is not None
        or query.where.contains_over_clause
        or query.external_aliases
        or query._filtered_relations
        or not all(isinstance(name, str) for name in query.order_by)
    ):
        return None
    deferred_names, is_deferred = query.deferred_loading
    return (
        query.model,
        query.alias_prefix,
        query.alias_cols,
        repr(query.select_related),
        frozenset(deferred_names),
        is_deferred,
        tuple(query.order_by),
        query.default_ordering,
        query.standard_ordering,
        *((alias, join, join.join_type, query.alias_refcount[alias]) for alias, join in query.alias_map.items()),
    )


def copy_joins(source: Query, target: Query) -> None:
    target.alias_map = source.alias_map.copy()
    target.alias_refcount = source.alias_refcount.copy()
    target.table_map = {table: aliases.copy() for table, aliases in source.table_map.items()}


_cache: dict[Hashable, CompiledClauses] = {}


class CachingCompiler(DjangoCompiler):
    """Django's compiler, with cached clauses where `get_cache_key` allows it."""

    clauses: CompiledClauses | None = None

    def pre_sql_setup(self, with_col_aliases: bool = False) -> Any:
        key = None if with_col_aliases else get_cache_key(self.query)
        self.clauses = _cache.get(key)
        extra_select, order_by, group_by = super().pre_sql_setup(with_col_aliases)
        if key and not self.clauses:
            select = (self.select, self.klass_info, self.annotation_col_map)
            converters = super().get_converters([column for column, _, _ in self.select])
            _cache[key] = CompiledClauses(select, order_by, self._meta_ordering, converters, Query(None))
            copy_joins(self.query, _cache[key].joins)
        return extra_select, order_by, group_by

    def get_select(self, with_col_aliases: bool = False) -> Any:
        return self.clauses.select if self.clauses and not with_col_aliases else super().get_select(with_col_aliases)

    def get_order_by(self) -> Any:
        if not self.clauses:
            return super().get_order_by()
        copy_joins(self.clauses.joins, self.query)
        self._meta_ordering = self.clauses.meta_ordering
        return self.clauses.order_by

    def get_converters(self, expressions: Any) -> Any:
        return self.clauses.converters if self.clauses else super().get_converters(expressions)


def configure() -> None:
    """Use the cache in this process. Instances that tests start compile as in production."""
    compiler.SQLCompiler = CachingCompiler
