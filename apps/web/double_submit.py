"""Protection against a form that is submitted twice."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import connection

from apps.accounts.models import Person
from apps.core.clock import database_now

DOUBLE_SUBMIT_WINDOW = timedelta(seconds=5)  # an intentional repeat takes longer than this


def lock_submissions(person: Person) -> datetime:
    """Serialize a person's submissions with a transaction-level advisory lock. Take it before any other lock.

    Return a cutoff time: a matching object that the person created after it indicates a double submit.
    """
    lock_name = f"pressed:{person.pk}"
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [lock_name])
    return database_now() - DOUBLE_SUBMIT_WINDOW
