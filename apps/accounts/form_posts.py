"""Shows the refusal of a function in the form it came from, beside the field it names."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta

from django.db import connection
from django.forms import BaseForm, Form

from apps.accounts.models import Person
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable


@contextmanager
def refuse_into(form: Form) -> Iterator[None]:
    """Turn Unacceptable into an error of the form; every other refusal goes on to its own page."""
    try:
        yield
    except Unacceptable as refusal:
        blame(form, refusal)


def blame(form: BaseForm, refusal: Refused) -> None:
    """Show a refusal beside the field that it names, with the words that stand there and not those of programs."""
    name = str(refusal.extra.get("field", ""))
    field = name.replace(".", "_")
    if field not in form.fields:
        form.add_error(None, refusal.message)
        return
    told = refusal.message.removeprefix(f"{name}: ").replace(f"“{name}”", f"“{form[field].label}”")
    form.add_error(field, f"{told[:1].upper()}{told[1:]}")


TWICE = timedelta(seconds=5)  # whoever means it twice has read the page of the first by then


def hold(person: Person) -> datetime:
    """Let one press of a person be answered at a time, until the transaction ends; it is the first lock that is taken.

    Returns since when what they have made is taken for the same press.
    """
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [f"pressed:{person.pk}"])
    return database_now() - TWICE
