"""The test suite's caching compiler produces the same SQL as Django's."""

from django.apps import apps
from django.db import connection

from tests.compiler_cache import CachingCompiler, DjangoCompiler


def iter_querysets(model):
    rows = model._base_manager.all()
    yield from (rows, rows.order_by(), rows.reverse(), rows.order_by("-pk"), rows.only("pk"), rows.distinct())
    for field in model._meta.concrete_fields:
        if field.is_relation:
            related_column = f"{field.name}__{field.related_model._meta.concrete_fields[-1].name}"
            yield rows.select_related(field.name)
            yield rows.order_by(related_column)
            for is_null in (True, False):  # an outer and an inner join
                yield rows.filter(**{f"{related_column}__isnull": is_null}).select_related(field.name)


def compile_with(compiler_class, queryset):
    return compiler_class(queryset.query.clone(), connection, "default").as_sql()


def test_sql_is_the_same_with_an_empty_and_a_filled_cache():
    for model in apps.get_app_config("rollbacks").get_models():
        for queryset in [*iter_querysets(model), *iter_querysets(model)]:
            assert compile_with(CachingCompiler, queryset) == compile_with(DjangoCompiler, queryset)
