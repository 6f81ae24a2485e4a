"""Tenant isolation of every table and foreign key, checked against the Postgres catalogue."""

from __future__ import annotations

from django.apps import apps
from django.db import models

from apps.timeline.isolation.foreign_keys import TenantForeignKey, TenantOneToOneField
from tests.conventions.support.catalogue import fetch_rows, get_project_tables

# Project tables that are not tenant-scoped, with the reason.
WITHOUT_ORGANISATION = {
    "accounts_organisation": "the organisation itself",
    "accounts_user": "an account may be in several organisations",
    "accounts_user_groups": "Django's groups, which we do not use",
    "accounts_user_user_permissions": "Django's permissions, which we do not use",
    "accounts_setuplink": "created before any organisation exists",
    "accounts_failedsignin": "also recorded for unknown email addresses",
    "rollbacks_worker": "workers serve all organisations",
    "rollbacks_ground": "one database holds all organisations",
    "timeline_clockstate": "one database has one clock",
    "rollbacks_knownkeys": "one database is used with one set of keys",
}
# Their primary key is the organisation.
ONE_ROW_PER_ORGANISATION = {"timeline_head"}

UNIQUE_CONSTRAINTS_SQL = """
SELECT DISTINCT conrelid::regclass::text FROM pg_constraint
 WHERE contype IN ('u', 'p') AND connamespace = 'public'::regnamespace
   AND ARRAY(SELECT attname::text FROM unnest(conkey) k JOIN pg_attribute a ON a.attrelid = conrelid AND a.attnum = k
             ORDER BY attname) = ARRAY['id', 'organisation_id']
"""
FOREIGN_KEYS_SQL = """
SELECT conname::text, conrelid::regclass::text, confrelid::regclass::text,
       ARRAY(SELECT attname::text FROM unnest(conkey) WITH ORDINALITY k(n, o)
             JOIN pg_attribute a ON a.attrelid = conrelid AND a.attnum = k.n ORDER BY k.o),
       ARRAY(SELECT attname::text FROM unnest(confkey) WITH ORDINALITY k(n, o)
             JOIN pg_attribute a ON a.attrelid = confrelid AND a.attnum = k.n ORDER BY k.o)
  FROM pg_constraint WHERE contype = 'f' AND connamespace = 'public'::regnamespace
"""


def test_every_table_requires_organisation_id(db: None) -> None:
    project_tables = get_project_tables()
    assert len(project_tables) > 30
    assert [
        name for name, tenant_scoped in project_tables.items() if not tenant_scoped and name not in WITHOUT_ORGANISATION
    ] == []
    # Conversely, every exempt table must still exist and still have no organisation.
    assert sorted(name for name in WITHOUT_ORGANISATION if project_tables.get(name, True)) == [], (
        "remove these tables from WITHOUT_ORGANISATION"
    )


def test_every_table_is_unique_on_id_and_organisation(db: None) -> None:
    unique = {name for (name,) in fetch_rows(UNIQUE_CONSTRAINTS_SQL)}
    missing = set(get_project_tables()) - unique - set(WITHOUT_ORGANISATION) - ONE_ROW_PER_ORGANISATION
    assert sorted(missing) == []


def test_foreign_keys_cannot_cross_organisations(db: None) -> None:
    """A foreign key between tenant tables must start with `organisation_id` on both sides."""
    tenant_scoped = {name for name, is_scoped in get_project_tables().items() if is_scoped}
    cross_tenant_keys = [
        name
        for name, table, target_table, columns, target_columns in fetch_rows(FOREIGN_KEYS_SQL)
        if table in tenant_scoped and target_table in tenant_scoped
        if columns[:1] != ["organisation_id"] or target_columns[:1] != ["organisation_id"]
    ]
    assert cross_tenant_keys == []


def test_every_model_foreign_key_has_database_constraint(db: None) -> None:
    constrained_columns = {
        (table, column) for _, table, _, columns, _ in fetch_rows(FOREIGN_KEYS_SQL) for column in columns
    }
    unconstrained = [
        f"{model.__name__}.{field.name}"
        for model in apps.get_models()
        if model.__module__.startswith("apps.")
        for field in model._meta.local_fields
        if isinstance(field, models.ForeignKey) and (model._meta.db_table, field.column) not in constrained_columns
    ]
    assert unconstrained == []


def test_tenant_scoped_foreign_keys_use_tenant_field_types(db: None) -> None:
    tenant_scoped = {name for name, is_scoped in get_project_tables().items() if is_scoped}
    undeclared = [
        f"{model.__name__}.{field.name}"
        for model in apps.get_models()
        if model._meta.db_table in tenant_scoped
        for field in model._meta.local_fields
        if isinstance(field, models.ForeignKey)
        and field.remote_field.model._meta.db_table in tenant_scoped
        and not isinstance(field, TenantForeignKey | TenantOneToOneField)
    ]
    assert undeclared == []
