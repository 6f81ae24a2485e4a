"""Custom migration operations. Besides model fields, this is the only project code that migrations may import.

Released migrations run this code during an upgrade, so a change must not alter the schema that they produce.
"""

from __future__ import annotations

from copy import copy
from pathlib import Path
from typing import Any

from django.apps.registry import Apps
from django.db import models
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.operations import CreateModel
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

from apps.core.ids import new_id
from apps.timeline.isolation.foreign_keys import TenantForeignKey, TenantOneToOneField

POLICY_NAME = "organisation_wall"
# One expression for reads and writes; an empty setting means unrestricted. The outer IS NOT NULL is for the planner,
# which assumes that nearly every row passes it. It would estimate one row in 200 for the bare comparison and half the
# rows of each joined table for COALESCE, and would then join and sort whole tables for the first page of a list.
TENANT_MATCH_SQL = "COALESCE(organisation_id = NULLIF(current_setting('app.organisation', true), '')::uuid, true)"
POLICY_SQL = f"NULLIF({TENANT_MATCH_SQL}, false) IS NOT NULL"
# Reads the catalogs directly, because joining the information_schema views took most of Postgres's time in an upgrade.
UNPROTECTED_TABLES_SQL = f"""
SELECT c.relname::text FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
 WHERE c.relnamespace = to_regnamespace('public') AND c.relkind IN ('r', 'p') AND a.attname = 'organisation_id'
   AND a.attnotnull AND a.atttypid = 'uuid'::regtype
   AND (pg_has_role(c.relowner, 'USAGE') OR has_column_privilege(c.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES'))
   AND NOT EXISTS (SELECT 1 FROM pg_policy p WHERE p.polrelid = c.oid AND p.polname = '{POLICY_NAME}')
 ORDER BY 1
"""  # noqa: S608 # only our own identifiers
CONSTRAINT_NAMES_SQL = "SELECT conname::text FROM pg_constraint WHERE conrelid = %s::regclass"
INDEX_NAMES_SQL = "SELECT relname::text FROM pg_index JOIN pg_class ON oid = indexrelid WHERE indrelid = %s::regclass"
TRIGGER_NAMES_SQL = "SELECT tgname::text FROM pg_trigger WHERE tgrelid = %s::regclass"


def read_sql(migration_file: str) -> str:
    """Return the content of `sql/<migration name>.sql`, given the migration's `__file__`."""
    path = Path(migration_file)
    return (path.parent / "sql" / f"{path.stem}.sql").read_text(encoding="utf-8")


def define_table(name: str, fields: dict[str, models.Field], **options: Any) -> CreateModel:
    """Return a `CreateModel` with a UUID primary key, unless one of the fields is already the key."""
    if not any(field.primary_key for field in fields.values()):
        fields = {"id": models.UUIDField(default=new_id, editable=False, primary_key=True, serialize=False), **fields}
    return CreateModel(name, list(fields.items()), options)


def define_tenant_table(name: str, fields: dict[str, models.Field], **options: Any) -> CreateModel:
    """Return a `CreateModel` for a tenant-scoped model, with an `organisation` foreign key."""
    organisation = models.ForeignKey(
        "accounts.organisation", on_delete=models.PROTECT, related_name="+", db_index=False
    )
    return define_table(name, {"organisation": organisation, **fields}, **options)


class MakeTables(Operation):
    """Add many models to the migration state together, then create their tables. Circular references are allowed."""

    reversible = False
    reduces_to_sql = True

    def __init__(self, *tables: CreateModel) -> None:
        self.tables = tables

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        state.__dict__.pop("apps", None)  # a model cannot be rendered before the models that it refers to are added
        for operation in self.tables:
            operation.state_forwards(app_label, state)

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        for operation in self.tables:
            operation.database_forwards(app_label, schema_editor, from_state, to_state)

    def describe(self) -> str:
        return f"Create {len(self.tables)} tables"


class UpdateModelState(Operation):
    """Apply operations that change only Django's model state, such as renames that keep their tables and columns.

    Like `SeparateDatabaseAndState` without database operations, but the models are rendered once, not per operation.
    """

    reversible = True
    reduces_to_sql = True

    def __init__(self, *operations: Operation) -> None:
        self.operations = operations

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        state.__dict__.pop("apps", None)  # without the cached registry, the operations do not re-render the models
        for operation in self.operations:
            operation.state_forwards(app_label, state)

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Do nothing: the schema is unchanged."""

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Do nothing: the schema is unchanged."""

    def describe(self) -> str:
        return "Update the model state without changing the schema"


class MoveModel(Operation):
    """Move a model into this app, with the references to it. It keeps its table. Use it inside `UpdateModelState`."""

    def __init__(self, from_app_label: str, name: str) -> None:
        self.from_app_label = from_app_label
        self.name = name

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        model_name = self.name.lower()
        model = state.models[self.from_app_label, model_name].clone()
        state.remove_model(self.from_app_label, model_name)
        model.app_label = app_label
        model.options.setdefault("db_table", f"{self.from_app_label}_{model_name}")
        state.add_model(model)
        for model_state in state.models.values():
            for field_name, field in model_state.fields.items():
                if (
                    field.remote_field
                    and str(field.remote_field.model).lower() == f"{self.from_app_label}.{model_name}"
                ):
                    moved_reference = field.clone()
                    moved_reference.remote_field.model = f"{app_label}.{model_name}"
                    model_state.fields[field_name] = moved_reference


class AddTenantConstraints(Operation):
    """Add UNIQUE (organisation_id, id) to these apps' tables and a composite foreign key to each reference.

    Idempotent: a later migration that adds a table or a reference includes this operation again.
    """

    reversible = True
    reduces_to_sql = True

    def __init__(self, *app_labels: str) -> None:
        self.app_labels = app_labels

    def deconstruct(self) -> tuple[str, list[str], dict[str, object]]:
        return (self.__class__.__qualname__, list(self.app_labels), {})

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Do nothing: the constraints exist only in the database."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        tenant_models: list[type[models.Model]] = []
        for label in self.app_labels:
            tenant_models.extend(_list_tenant_models(label, to_state))

        # The unique constraints come first because the foreign keys refer to them.
        # "_wall" is the name suffix of the tenant isolation constraints.
        for model in tenant_models:
            table = model._meta.db_table
            _add_constraint_if_missing(schema_editor, table, f"{table}_wall", "UNIQUE (organisation_id, id)")
        for model in tenant_models:
            for field in model._meta.local_fields:
                if isinstance(field, TenantForeignKey | TenantOneToOneField):
                    _add_constraint_if_missing(
                        schema_editor,
                        model._meta.db_table,
                        _build_constraint_name(model, field),
                        _build_foreign_key_sql(field),
                    )

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Do nothing: the constraints are dropped with their tables."""

    def describe(self) -> str:
        return "Add tenant isolation constraints"


def _list_tenant_models(app_label: str, state: ProjectState) -> list[type[models.Model]]:
    return [model for model in state.apps.get_app_config(app_label).get_models() if _is_tenant_model(model)]


def _is_tenant_model(model: type[models.Model]) -> bool:
    names = {field.name for field in model._meta.local_fields}
    return "id" in names and "organisation" in names


def _build_constraint_name(model: type[models.Model], field: models.Field) -> str:
    # Based on the column, so that renaming a model field does not add a second constraint.
    column = str(field.column).removesuffix("_id")
    name = f"{model._meta.db_table}_{column}_wall"
    return name[:63]  # Postgres's limit for an identifier


def _build_foreign_key_sql(field: models.ForeignKey) -> str:
    target_table = field.remote_field.model._meta.db_table
    return f'FOREIGN KEY (organisation_id, "{field.column}") REFERENCES "{target_table}" (organisation_id, id)'


def _add_constraint_if_missing(schema_editor: BaseDatabaseSchemaEditor, table: str, name: str, definition: str) -> None:
    schema_editor.execute(
        f"""DO $$ BEGIN
              IF NOT EXISTS (SELECT 1 FROM pg_constraint
                             WHERE conname = '{name}' AND conrelid = '"{table}"'::regclass) THEN
                ALTER TABLE "{table}" ADD CONSTRAINT "{name}" {definition};
              END IF; END $$"""  # noqa: S608 # only our own identifiers
    )


class EnableRowLevelSecurity(Operation):
    """Add the policy to every tenant-scoped table. Idempotent: include it in each migration that adds a table."""

    reversible = True
    reduces_to_sql = True

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Do nothing: the policies exist only in the database."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        with schema_editor.connection.cursor() as cursor:
            cursor.execute(UNPROTECTED_TABLES_SQL)
            tables = [name for (name,) in cursor.fetchall()]
        for table in tables:
            schema_editor.execute(f'ALTER TABLE "{table}" ENABLE ROW LEVEL SECURITY')
            schema_editor.execute(
                f'CREATE POLICY {POLICY_NAME} ON "{table}" USING ({POLICY_SQL}) WITH CHECK ({POLICY_SQL})'
            )

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Do nothing: the policies are dropped with their tables, and the remaining tables still need theirs."""

    def describe(self) -> str:
        return "Enable row-level security"


def update_policies(_: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    """Rewrite existing policies with the current, equivalent `POLICY_SQL`. For use with RunPython."""
    for table in _list_protected_tables(schema_editor):
        schema_editor.execute(f'ALTER POLICY {POLICY_NAME} ON "{table}" USING ({POLICY_SQL}) WITH CHECK ({POLICY_SQL})')


def _list_protected_tables(schema_editor: BaseDatabaseSchemaEditor) -> list[str]:
    with schema_editor.connection.cursor() as cursor:
        cursor.execute("SELECT tablename::text FROM pg_policies WHERE policyname = %s", [POLICY_NAME])
        return [name for (name,) in cursor.fetchall()]


class RenameConstraints(Operation):
    """Rename a model's constraints and indexes in place. Django would drop and rebuild them.

    Also renames those that were created in SQL. Skips completed renames, so an interrupted migration can be repeated.
    """

    atomic = True

    def __init__(self, model_name: str, new_by_old: dict[str, str]) -> None:
        self.model_name = model_name.lower()
        self.new_by_old = new_by_old

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        options = state.models[app_label, self.model_name].options
        for option in ("constraints", "indexes"):
            options[option] = [self._copy_with_new_name(definition) for definition in options[option]]
        state.reload_model(app_label, self.model_name, delay=True)

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        table = to_state.apps.get_model(app_label, self.model_name)._meta.db_table
        _rename_constraints(schema_editor, table, self.new_by_old)

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        table = to_state.apps.get_model(app_label, self.model_name)._meta.db_table
        _rename_constraints(schema_editor, table, {new: old for old, new in self.new_by_old.items()})

    def describe(self) -> str:
        return f"Rename constraints of {self.model_name}"

    def _copy_with_new_name(
        self, definition: models.BaseConstraint | models.Index
    ) -> models.BaseConstraint | models.Index:
        renamed = copy(definition)  # earlier states share the original
        renamed.name = self.new_by_old.get(definition.name, definition.name)
        return renamed


def _rename_constraints(schema_editor: BaseDatabaseSchemaEditor, table: str, new_by_old: dict[str, str]) -> None:
    """Rename each constraint or index of the table, skipping those that were already renamed."""
    constraints = _fetch_names(schema_editor, CONSTRAINT_NAMES_SQL, table)
    indexes = _fetch_names(schema_editor, INDEX_NAMES_SQL, table)
    for old, new in new_by_old.items():
        if old in constraints:
            schema_editor.execute(f"ALTER TABLE {table} RENAME CONSTRAINT {old} TO {new}")
        elif new not in constraints and new not in indexes:  # not renamed yet, so `old` must be a plain index
            schema_editor.execute(f"ALTER INDEX {old} RENAME TO {new}")


class RenameTriggers(Operation):
    """Rename a table's triggers. Skips completed renames, so an interrupted migration can be repeated."""

    atomic = True  # triggers fire in name order, so no write may see only some of the new names

    def __init__(self, table: str, new_by_old: dict[str, str]) -> None:
        self.table = table
        self.new_by_old = new_by_old

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Do nothing: the triggers exist only in the database."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        _rename_triggers(schema_editor, self.table, self.new_by_old)

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        _rename_triggers(schema_editor, self.table, {new: old for old, new in self.new_by_old.items()})

    def describe(self) -> str:
        return f"Rename triggers on {self.table}"


def _rename_triggers(schema_editor: BaseDatabaseSchemaEditor, table: str, new_by_old: dict[str, str]) -> None:
    triggers = _fetch_names(schema_editor, TRIGGER_NAMES_SQL, table)
    constraints = _fetch_names(schema_editor, CONSTRAINT_NAMES_SQL, table)
    for old, new in new_by_old.items():
        if new not in triggers:
            schema_editor.execute(f"ALTER TRIGGER {old} ON {table} RENAME TO {new}")
        if old in constraints:  # a constraint trigger has a constraint of the same name
            schema_editor.execute(f"ALTER TABLE {table} RENAME CONSTRAINT {old} TO {new}")


def _fetch_names(schema_editor: BaseDatabaseSchemaEditor, sql: str, table: str) -> set[str]:
    with schema_editor.connection.cursor() as cursor:
        cursor.execute(sql, [table])
        return {name for (name,) in cursor.fetchall()}
