"""Helpers shared by `adapters/test_command_migrations.py` and related tests."""

from pathlib import Path

MANAGE = """
import pathlib, sys
here = pathlib.Path(__file__).parent
sys.path.insert(0, str(here))
from django.conf import settings
from django.core.management import execute_from_command_line
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": here / "shop.sqlite"}
settings.configure(INSTALLED_APPS=["shop"], DATABASES={"default": database})
execute_from_command_line(["manage.py", *sys.argv[1:]])
"""
MIGRATION = """
from django.db import migrations, models
class Migration(migrations.Migration):
    dependencies = {dependencies}
    operations = [{operation}]
"""
MIGRATIONS = {
    "0001_carts": ([], 'migrations.CreateModel("Cart", [("id", models.BigAutoField(primary_key=True))])'),
    "0002_notes": ([("shop", "0001_carts")], 'migrations.AddField("Cart", "note", models.TextField(null=True))'),
    "0003_one_way": ([("shop", "0002_notes")], 'migrations.RunSQL("SELECT 1")'),
}


def write_project(directory: Path) -> None:
    """Write a small Django project with three migrations, the last of which is irreversible."""
    folder = directory / "shop" / "migrations"
    folder.mkdir(parents=True)
    (directory / "shop" / "__init__.py").touch()
    (folder / "__init__.py").touch()
    for name, (dependencies, operation) in MIGRATIONS.items():
        (folder / f"{name}.py").write_text(MIGRATION.format(dependencies=dependencies, operation=operation))
