"""Database functions generated from ORM expressions: their results, their names and how `migrate` creates them."""

from __future__ import annotations

import os
import subprocess
import sys
from io import StringIO
from unittest.mock import patch

import pytest
from django.core.management import call_command
from django.db import ProgrammingError, connection, transaction
from django.db.models import BooleanField, CharField, Exists, IntegerField, OuterRef, Subquery, Value

from apps.accounts.models import Organisation
from apps.core.database_functions import DatabaseFunction, database_function
from apps.incidents.models import Incident
from apps.portal.database.functions import (
    DECLARING_MODULES,
    create_functions,
    list_declared_functions,
    list_missing_functions,
)
from apps.portal.management.commands.prepare import drop_unused_functions
from apps.portal.monitoring import doctor, health
from apps.timeline.isolation import row_security
from tests.accounts.factories import OrganisationFactory
from tests.conventions.sources import ROOT
from tests.incidents.factories import IncidentFactory

PRINT_NAMES_SCRIPT = """
import django
from django.db import connection
django.setup()
connection.settings_dict["NAME"] = {database!r}
from apps.portal.database.functions import list_declared_functions
print(*(function.name for function in list_declared_functions()))
connection.close_pool()
"""


@database_function(Organisation, BooleanField())
def has_outage() -> Exists:
    return Exists(Incident.objects.filter(organisation=OuterRef("pk"), title="Outage"))


@database_function(Organisation, IntegerField())
def select_latest_number() -> Subquery:
    return Subquery(Incident.objects.filter(organisation=OuterRef("pk")).order_by("-number").values("number")[:1])


def declare_constant(text: str) -> DatabaseFunction:
    @database_function(Organisation, CharField())
    def build_constant_with_a_name_longer_than_postgres_allows_for_an_identifier() -> Value:
        return Value(text)

    return build_constant_with_a_name_longer_than_postgres_allows_for_an_identifier


def evaluate(function: DatabaseFunction, organisation: Organisation) -> object:
    return Organisation.objects.values_list(function(), flat=True).get(pk=organisation.pk)


def run_migrate(*arguments: str) -> None:
    with patch("django.core.management.commands.migrate.Command.handle"):  # loading the migrations is slow
        call_command("migrate", *arguments, stdout=StringIO())


@pytest.fixture
def example_functions(db: None) -> None:
    create_functions("default", [has_outage, select_latest_number])


@pytest.fixture
def dropped_function(db: None) -> DatabaseFunction:
    function = list_declared_functions()[0]
    with connection.cursor() as cursor:
        cursor.execute(f"DROP FUNCTION {function.name}")
    return function


def test_result_follows_the_data_of_each_row(example_functions: None) -> None:
    first, second = IncidentFactory(title="Outage"), IncidentFactory(title="Slow checkout")
    assert list(Organisation.objects.filter(has_outage())) == [first.organisation]

    Incident.objects.filter(pk=first.pk).update(title="Slow checkout")
    Incident.objects.filter(pk=second.pk).update(title="Outage")

    assert list(Organisation.objects.filter(has_outage())) == [second.organisation]


def test_works_inside_a_subquery(example_functions: None) -> None:
    outage, _ = IncidentFactory(title="Outage"), IncidentFactory(title="Slow checkout")
    affected = Organisation.objects.filter(has_outage(), pk=OuterRef("organisation"))

    assert list(Incident.objects.filter(Exists(affected))) == [outage]


def test_inlined_body_works_inside_a_subquery_with_the_same_aliases(db: None) -> None:
    outage, _ = IncidentFactory(title="Outage"), IncidentFactory(title="Slow checkout")
    affected = Organisation.objects.filter(has_outage.inline(), pk=OuterRef("organisation"))

    assert list(Incident.objects.filter(Exists(affected))) == [outage]


def test_row_level_security_applies_to_a_cached_plan(example_functions: None) -> None:
    own, other = IncidentFactory(), IncidentFactory()
    assert evaluate(select_latest_number, other.organisation) == other.number

    row_security.set_tenant(own.organisation_id)
    try:
        assert evaluate(select_latest_number, own.organisation) == own.number
        assert evaluate(select_latest_number, other.organisation) is None
    finally:
        row_security.clear_tenant()


@pytest.mark.parametrize("text", ["100% %s", "it's", "back\\slash", "$1 $$ {body}", "größer"])
def test_constants_are_quoted(db: None, text: str) -> None:
    function = declare_constant(text)
    create_functions("default", [function])
    OrganisationFactory()
    assert Organisation.objects.values_list(function(), function.inline()).get() == (text, text)


def test_edited_expression_needs_a_new_function_and_keeps_the_old_one(db: None) -> None:
    organisation = OrganisationFactory()
    previous, edited = declare_constant("previous"), declare_constant("edited")
    create_functions("default", [previous])
    with pytest.raises(ProgrammingError, match=edited.name), transaction.atomic():
        evaluate(edited, organisation)

    create_functions("default", [edited])
    run_migrate()

    assert (evaluate(previous, organisation), evaluate(edited, organisation)) == ("previous", "edited")


def test_prepare_drops_only_the_generated_functions_of_other_versions(db: None) -> None:
    previous = declare_constant("previous")
    create_functions("default", [previous])
    with connection.cursor() as cursor:
        cursor.execute("CREATE FUNCTION orm_of_the_operator() RETURNS integer RETURN 1")
        drop_unused_functions("default")
        cursor.execute("SELECT to_regproc(%s), orm_of_the_operator()", [previous.name])
        assert cursor.fetchone() == (None, 1)
    assert list_missing_functions("default") == []


def test_column_that_a_function_reads_can_be_altered(db: None) -> None:
    @database_function(Organisation, CharField())
    def select_name() -> Subquery:
        return Subquery(Organisation.objects.filter(pk=OuterRef("pk")).values("name"))

    organisation = OrganisationFactory()
    create_functions("default", [select_name])
    assert evaluate(select_name, organisation) == organisation.name
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # ALTER TABLE refuses a table with pending trigger events
        cursor.execute("ALTER TABLE accounts_organisation ALTER name TYPE text")
    assert evaluate(select_name, organisation) == organisation.name


def test_missing_function_is_reported_until_migrate_creates_it(
    dropped_function: DatabaseFunction, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "_migrations_confirmed", [])
    assert health.check_health().list_blockers() == ["migrations_missing"]
    assert doctor.database.check_migrations().level == doctor.ERROR

    run_migrate()

    assert list_missing_functions("default") == []
    assert health.check_health().migrations == "done"


@pytest.mark.parametrize("option", ["--plan", "--check", "--prune"])
def test_migrate_creates_no_function_when_it_applies_no_migration(
    dropped_function: DatabaseFunction, option: str
) -> None:
    run_migrate(option)
    assert list_missing_functions("default") == [dropped_function]


def test_every_declaring_module_is_listed() -> None:
    paths = [path for path in (ROOT / "apps").rglob("*.py") if "@database_function(" in path.read_text()]
    modules = {".".join(path.relative_to(ROOT).with_suffix("").parts) for path in paths}
    assert modules == set(DECLARING_MODULES)


def test_names_are_the_same_in_every_process(db: None) -> None:
    """An expression that depends on the time or on the order of a set would name a function that does not exist."""
    script = PRINT_NAMES_SCRIPT.format(database=connection.settings_dict["NAME"])
    env = {**os.environ, "DJANGO_SETTINGS_MODULE": "rollback_portal.settings", "PYTHONHASHSEED": "random"}
    output = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, env=env, text=True)
    assert output.split() == [function.name for function in list_declared_functions()]
