"""A small Django project in its own process, so that it has its own settings and apps.

For each change to the model it generates and applies a migration, and then runs the old release: `migrate`, and the old
model's queries. It prints the old release's error and the codes of the changes that may break it.
"""

import importlib
import json
import sys
from pathlib import Path

import django
from django.conf import settings
from django.core.management import call_command
from django.db import DatabaseError, connection, models, transaction
from django.db.migrations.autodetector import MigrationAutodetector
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.questioner import MigrationQuestioner
from django.db.migrations.state import ModelState, ProjectState
from django.db.migrations.writer import MigrationWriter

from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.sdk.catalogue.helpers import list_breaking, take_snapshot


def define_models(options=None, **changed_fields):
    """Return the project's state. A field that is set to None is removed."""
    fields = {
        "id": models.AutoField(primary_key=True),
        "total": models.IntegerField(),
        "note": models.CharField(max_length=30, null=True),
        **changed_fields,
    }
    order_fields = [(name, field) for name, field in fields.items() if field is not None]
    state = ProjectState()
    state.add_model(ModelState("shop", "Coupon", [("id", models.AutoField(primary_key=True))]))
    state.add_model(ModelState("shop", "Order", order_fields, options))
    return state


def list_new_models():
    positive_total = models.CheckConstraint(condition=models.Q(total__gt=0), name="positive_total")
    return {
        "default": define_models(currency=models.CharField(max_length=3, default="EUR")),
        "db_default": define_models(currency=models.CharField(max_length=3, db_default="EUR")),
        "blank": define_models(currency=models.CharField(max_length=3, blank=True)),
        "null": define_models(currency=models.CharField(max_length=3, null=True)),
        "nullable unique": define_models(reference=models.SlugField(null=True, unique=True)),
        "nullable positive": define_models(weight=models.PositiveIntegerField(null=True)),
        "positive db_default": define_models(weight=models.PositiveIntegerField(db_default=0)),
        "nullable foreign key": define_models(coupon=models.ForeignKey("shop.Coupon", models.SET_NULL, null=True)),
        "removed": define_models(note=None),
        "renamed": define_models(note=None, remark=models.CharField(max_length=30, null=True)),
        "shorter": define_models(note=models.CharField(max_length=5, null=True)),
        "text": define_models(note=models.TextField(null=True)),
        "not null": define_models(note=models.CharField(max_length=30, default="")),
        "indexed": define_models(note=models.CharField(max_length=30, null=True, db_index=True)),
        "unique": define_models(total=models.IntegerField(unique=True)),
        "positive": define_models(total=models.PositiveIntegerField()),
        "big id": define_models(id=models.BigAutoField(primary_key=True)),
        "check": define_models({"constraints": [positive_total]}),
        "db_table": define_models({"db_table": "purchases"}),
    }


def release(state):
    """Generate the migration to these models as `makemigrations` does, and apply it. Return its file."""
    loader = MigrationLoader(None)
    questioner = MigrationQuestioner({"ask_rename": True}, specified_apps={"shop"})
    (migration,) = MigrationAutodetector(loader.project_state(), state, questioner).changes(loader.graph)["shop"]
    writer = MigrationWriter(migration)
    path = Path(writer.path)
    path.write_text(writer.as_string())
    importlib.invalidate_caches()
    call_command("migrate", verbosity=0)
    return path


def run_old_release():
    """Return the database error that the old code causes, or ""."""
    call_command("migrate", verbosity=0)
    orders = define_models().apps.get_model("shop", "Order").objects
    try:
        with transaction.atomic():
            orders.create(total=-1, note="a longer note")
            orders.create(total=-1)
            list(orders.all())
            connection.check_constraints()
            transaction.set_rollback(True)
    except DatabaseError as error:
        return str(error)
    return ""


def judge(new_models):
    initial_migration = release(define_models())
    assert run_old_release() == ""
    target = take_snapshot(connection.connection)
    new_migration = release(new_models)
    changes = compare_catalogues(target, take_snapshot(connection.connection))
    remove_migration(new_migration)
    verdict = {"error": run_old_release(), "codes": [change.code for change in list_breaking(changes)]}
    remove_migration(initial_migration)
    connection.connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return verdict


def remove_migration(path):
    path.unlink()
    del sys.modules[f"shop.migrations.{path.stem}"]


def main():
    directory = Path(sys.argv[1])
    (directory / "shop" / "migrations").mkdir(parents=True)
    (directory / "shop" / "migrations" / "__init__.py").touch()
    (directory / "shop" / "__init__.py").touch()
    sys.path.insert(0, str(directory))
    sys.dont_write_bytecode = True
    parameters = json.load(sys.stdin)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": parameters.pop("dbname"), "OPTIONS": parameters}
    settings.configure(INSTALLED_APPS=["shop"], DATABASES={"default": database})
    django.setup()
    print(json.dumps({name: judge(state) for name, state in list_new_models().items()}))


if __name__ == "__main__":
    main()
