"""Writes every generated table into its document."""

import os

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
os.environ.setdefault("SECRET_KEY", "for-the-tables-only")
os.environ.setdefault("DATABASE_URL", "postgresql://localhost/none")
django.setup()

from tests.conventions.tables.registry import GENERATED_TABLES  # noqa: E402 (the builders import models)

for table in GENERATED_TABLES:
    table.write()
