"""Helpers shared by `test_setup_link.py` and related tests."""

from __future__ import annotations

from io import StringIO
from typing import Any
from urllib.parse import urlsplit

from django.core.management import call_command

FORM = {
    "organisation": "Harbour",
    "slug": "harbour",
    "time_zone": "Australia/Melbourne",
    "name": "Ada Admin",
    "email": "ada@harbour.example",
    "password": "correct horse battery staple",
}


def create_setup_path(**options: Any) -> str:
    stdout = StringIO()
    call_command("setup-link", stdout=stdout, stderr=StringIO(), **options)
    return urlsplit(stdout.getvalue().strip()).path
