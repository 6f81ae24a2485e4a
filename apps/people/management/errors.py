"""Helpers for management commands. Application errors become a message on stderr and exit status 1."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from django.core.management.base import CommandError

from apps.accounts.models import Organisation
from apps.core.exceptions import ApplicationError


@contextmanager
def as_command_error() -> Iterator[None]:
    """Re-raise an ApplicationError as a CommandError with the same message."""
    try:
        yield
    except ApplicationError as error:
        raise CommandError(error.message) from error


def ask_confirmation(prompt: str) -> bool:
    """Prompt on the terminal and return True only for "yes". End of input counts as no."""
    try:
        return input(prompt).strip().lower() == "yes"
    except EOFError:
        return False


def get_organisation(slug: str) -> Organisation:
    """Return the organisation with this slug, or raise CommandError."""
    organisation = Organisation.objects.filter(slug=slug.lower()).first()
    if organisation is None:
        existing_slugs = ", ".join(Organisation.objects.order_by("slug").values_list("slug", flat=True)) or "none"
        raise CommandError(f"Organisation {slug} not found. Available organisations: {existing_slugs}.")
    return organisation
