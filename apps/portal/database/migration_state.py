"""Migration state that renders a model class only when an operation asks for it.

After each operation, Django renders every model that is related to the changed one, however indirectly. All of ours are
related through their organisation, whereas an operation usually needs one model and the models that it refers to. The
operations and their SQL are the same either way.

This overrides Django internals, which is justified by the time that an upgrade takes: the migrations from 0.5.0 need
about 2 s of CPU instead of 12 s. Atomic migrations hold their locks meanwhile, and the running version waits only 3 s
for a lock. An empty database gains nothing, because it is built from the schema baseline.
"""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from functools import cache
from typing import Any

from django.apps import AppConfig
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations import AddConstraint, AddField, AddIndex, Migration, RemoveConstraint, RemoveIndex
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ModelState, ProjectState, StateApps
from django.db.migrations.utils import resolve_relation
from django.db.models import ForeignKey, Model
from django.utils.functional import cached_property

from apps.timeline.migration_operations import RenameConstraints

ModelKey = tuple[str, str]  # app label and lower-case model name
SingleTableOperation = AddConstraint | AddField | AddIndex | RemoveConstraint | RemoveIndex | RenameConstraints


class LazyStateApps(StateApps):
    """A registry of historical models that renders each on first use.

    `Model._meta` finds reverse relations by listing all models, which renders them, so it never misses one.
    """

    def __init__(self, real_apps: Any, models: dict[ModelKey, ModelState]) -> None:
        self._states: dict[ModelKey, ModelState] = {}
        self._unrendered: dict[ModelKey, ModelState] = {}
        super().__init__(real_apps, models)

    def render_multiple(self, model_states: Iterable[ModelState]) -> None:
        """Register the models without rendering them."""
        states = {(state.app_label, state.name_lower): state for state in model_states}
        self._states.update(states)
        self._unrendered.update(states)

    def get_model(self, app_label: str, model_name: str | None = None, require_ready: bool = True) -> type[Model]:
        """Return a historical model, building its class from the migration state on first use."""
        if model_name is None:
            app_label, model_name = app_label.split(".")
        self._render([(app_label, model_name.lower())])
        if model := self.all_models[app_label].get(model_name.lower()):
            return model
        # The fallback finds automatic many-to-many tables, which have no state of their own, or raises LookupError.
        return super().get_model(app_label, model_name)

    def get_app_config(self, app_label: str) -> AppConfig:
        """Render an app's models and return its config."""
        self._render(key for key in self._states if key[0] == app_label)
        return super().get_app_config(app_label)

    def get_app_configs(self) -> Iterable[AppConfig]:
        """Render all models and return the app configs."""
        self._render(self._unrendered)
        return super().get_app_configs()

    @cache  # noqa: B019  (as in Django, whose `clear_cache()` clears it)
    def get_models(self, include_auto_created: bool = False, include_swapped: bool = False) -> list[type[Model]]:
        """Render and return all models."""
        configs = self.get_app_configs()
        return [model for config in configs for model in config.get_models(include_auto_created, include_swapped)]

    @cache  # noqa: B019  (as above)
    def get_swappable_settings_name(self, to_string: str) -> str | None:
        """Give `clear_cache()` a cache of our own to clear. Cloning any foreign key refills the global registry's."""
        return super().get_swappable_settings_name(to_string)

    def _render(self, keys: Iterable[ModelKey]) -> None:
        """Build the classes of these models and of the models that they refer to.

        The targets' own relations stay unresolved, because following them would render most of the project. Unique ones
        are the exception: a foreign key can point at such a field, and then takes its column type from the next model.
        """
        requested = [key for key in keys if key in self._states]
        pending = requested + [target for key in requested for target in self._list_targets(key)]
        states = []
        while pending:
            key = pending.pop(0)
            if key in self._unrendered:
                states.append(self._unrendered.pop(key))
                pending += self._list_targets(key, unique_only=True)
        super().render_multiple(states)

    def _list_targets(self, key: ModelKey, *, unique_only: bool = False) -> list[ModelKey]:
        """Return the models that a model's fields refer to, including explicit many-to-many tables."""
        targets = []
        for field in self._states[key].fields.values():
            if field.remote_field and (field.unique or not unique_only):
                references = (field.remote_field.model, getattr(field.remote_field, "through", None))
                targets += [resolve_relation(reference, *key) for reference in references if reference]
        return targets


class LazyProjectState(ProjectState):
    """A project state that discards its registry when a model changes, instead of updating it."""

    @cached_property
    def apps(self) -> LazyStateApps:
        """The registry. It has its own copy of the model states, so clones can share it."""
        return LazyStateApps(self.real_apps, {key: _copy_model_state(state) for key, state in self.models.items()})

    def clone(self) -> LazyProjectState:
        """Return a copy that shares the rendered model registry (`apps`) until either state changes."""
        model_states = {key: _copy_model_state(state) for key, state in self.models.items()}
        clone = LazyProjectState(model_states, self.real_apps)
        if "apps" in vars(self):  # the cached registry has been built
            clone.apps = self.apps
        return clone

    def reload_model(self, app_label: str, model_name: str, delay: bool = False) -> None:
        """Discard the registry."""
        vars(self).pop("apps", None)

    def reload_models(self, models: Any, delay: bool = True) -> None:
        """Discard the registry."""
        vars(self).pop("apps", None)

    def remove_model(self, app_label: str, model_name: str) -> None:
        """Discard the registry, which a clone may still use, then remove the model."""
        vars(self).pop("apps", None)
        super().remove_model(app_label, model_name)

    def clear_delayed_apps_cache(self) -> None:
        """Render all models. `RunPython` calls this first, and its code may use reverse accessors."""
        self.apps.get_app_configs()


def _copy_model_state(state: ModelState) -> ModelState:
    """Like `ModelState.clone()`, without validating every field again. Each operation copies all models twice."""
    clone = copy(state)
    clone.fields, clone.options, clone.managers = dict(state.fields), dict(state.options), list(state.managers)
    return clone


class NarrowedOperation(Operation):
    """Applies an operation that changes one table, showing it only the primary keys of the tables that it refers to.

    Otherwise a condition such as `owner__isnull` renders every model, in search of a reverse relation named `isnull`.
    """

    def __init__(self, operation: SingleTableOperation) -> None:
        self.operation = operation
        self.atomic = operation.atomic  # type: ignore[misc]

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        self.operation.state_forwards(app_label, state)

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        key = (app_label, self.operation.model_name.lower())
        self.operation.database_forwards(app_label, schema_editor, _narrow(from_state, key), _narrow(to_state, key))

    def describe(self) -> str:
        return self.operation.describe()


def _narrow(state: ProjectState, key: ModelKey) -> ProjectState:
    """Return a state with one model and the primary keys of its targets, or `state` if the model needs more."""
    models: dict[ModelKey, ModelState] = {}
    pending = [key]
    while pending:
        current_key = pending.pop()
        if current_key in models:
            continue
        model = state.models.get(current_key)
        if model is None or any(isinstance(base, str) for base in model.bases):  # unmigrated, proxy or inherited
            return state
        if current_key != key:
            fields = [(name, field) for name, field in model.fields.items() if field.primary_key]
            model = ModelState(model.app_label, model.name, fields, {"db_table": model.options.get("db_table")})
        models[current_key] = model
        for field in model.fields.values():
            if field.remote_field:
                if not isinstance(field, ForeignKey) or field.remote_field.field_name:  # many-to-many, or `to_field`
                    return state
                pending.append(resolve_relation(field.remote_field.model, *current_key))
    return LazyProjectState(models)


def narrow_operations(migration: Migration) -> Migration:
    """Return a copy of the migration that renders fewer models. It can only be applied forwards."""
    narrowed = copy(migration)
    vars(narrowed)["operations"] = [
        NarrowedOperation(operation) if isinstance(operation, SingleTableOperation) else operation
        for operation in migration.operations
    ]
    return narrowed


class LazyMigrationExecutor(MigrationExecutor):
    """Django's executor, starting from a `LazyProjectState`."""

    def apply_migration(
        self, state: ProjectState, migration: Migration, fake: bool = False, fake_initial: bool = False
    ) -> ProjectState:
        """Apply a migration with narrowed operations, except under --fake-initial, which inspects their types."""
        return super().apply_migration(
            state, migration if fake_initial else narrow_operations(migration), fake, fake_initial
        )

    def _create_project_state(self, with_applied_migrations: bool = False) -> LazyProjectState:
        state = super()._create_project_state(with_applied_migrations)  # type: ignore[misc]
        return LazyProjectState(state.models, state.real_apps)
