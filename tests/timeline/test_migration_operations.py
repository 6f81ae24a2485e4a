"""The migrations that rename database objects are reversible, and repeatable where they are not atomic."""

import pytest
from django.db import ProgrammingError, connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.state import ProjectState

from apps.timeline.migration_operations import (
    UNPROTECTED_TABLES_SQL,
    EnableRowLevelSecurity,
    RenameConstraints,
    RenameTriggers,
)
from tests.released.catalog import describe_catalog

pytestmark = pytest.mark.django_db


def describe_schema():
    with connection.cursor() as cursor:
        return describe_catalog(cursor)


@pytest.fixture
def state():
    return MigrationLoader(None).project_state()


@pytest.mark.parametrize(
    "operation",
    [
        RenameConstraints("rollback", {"one_rollback_per_number": "new_name"}),
        RenameConstraints("rollback", {"one_active_rollback_per_environment": "new_name"}),
        RenameTriggers("rollbacks_rollback", {"track_wait": "new_name"}),
        RenameTriggers("rollbacks_rollback", {"rollback_is_recorded": "new_name"}),
    ],
    ids=["constraint", "index", "trigger", "constraint trigger"],
)
def test_rename_is_repeatable_and_reversible(operation, state):
    (old_name,) = operation.new_by_old
    original = describe_schema()
    with connection.schema_editor() as schema_editor:
        operation.database_forwards("rollbacks", schema_editor, state, state)
        operation.database_forwards("rollbacks", schema_editor, state, state)
        renamed = describe_schema()
        operation.database_backwards("rollbacks", schema_editor, state, state)
    assert any(" new_name " in entry for entry in renamed)
    assert not any(f" {old_name} " in entry for entry in renamed)
    assert describe_schema() == original


def test_renaming_a_missing_trigger_fails():
    operation = RenameTriggers("rollbacks_rollback", {"missing": "new_name"})
    with pytest.raises(ProgrammingError), connection.schema_editor() as schema_editor:
        operation.database_forwards("rollbacks", schema_editor, ProjectState(), ProjectState())


def test_reversing_row_level_security_keeps_the_remaining_tables_protected():
    with connection.schema_editor() as schema_editor:
        EnableRowLevelSecurity().database_backwards("health", schema_editor, ProjectState(), ProjectState())
    with connection.cursor() as cursor:
        cursor.execute(UNPROTECTED_TABLES_SQL)
        assert cursor.fetchall() == []
