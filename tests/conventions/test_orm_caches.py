"""The test suite's ORM caches leave the SQL as Django writes it, so a Django upgrade cannot silently outdate them."""

import pytest
from django.apps import apps
from django.db.models import Exists, OuterRef
from django.db.models.sql.compiler import SQLCompiler

from tests import orm_caches


def compile_queries() -> list[str]:
    """Return each model's plain, deferred, joined and nested queries."""
    statements = []
    for model in apps.get_models():
        rows = model._base_manager.all()
        relations = [field.name for field in model._meta.concrete_fields if field.is_relation] or [None]
        nested = rows.filter(Exists(rows.filter(pk=OuterRef("pk"))))
        statements += [str(query.query) for query in (rows, rows.only("pk"), rows.select_related(*relations), nested)]
    return statements


@pytest.mark.django_db
def test_sql_is_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    with_caches = compile_queries()
    monkeypatch.setattr(SQLCompiler, "get_default_columns", orm_caches.django_get_default_columns)
    monkeypatch.setattr(SQLCompiler, "compile", orm_caches.django_compile)
    assert with_caches == compile_queries()
