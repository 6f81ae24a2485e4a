"""`restore`: put a backup in the place of what is there."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from io import StringIO
from pathlib import Path
from typing import Any
from uuid import UUID

from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandError
from django.db import connection

from apps.accounts.management.errors import agreed
from apps.accounts.models import Organisation, Person
from apps.accounts.people import erasure
from apps.rollbacks.engine import known_keys
from apps.rollbacks.engine.restore_guard import hold_as_copy
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from rollback_portal import backup
from rollback_portal.database_version import require_supported_version


class Command(BaseCommand):
    """`restore FILE [--yes]`: asks first where there is something to lose. `--aside` is done before Django starts."""

    help = "Put a backup in the place of everything that is here; --aside tries it without touching anything."
    requires_system_checks = []

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Take the file, and the answer to the question."""
        parser.add_argument("file", type=Path, help="what `backup` wrote")
        parser.add_argument("--yes", action="store_true", help="replace what is here without asking")
        parser.add_argument("--aside", action="store_true", help="restore it into a folder of its own, verify, delete")

    def handle(self, *args: Any, **options: Any) -> None:
        """Replace everything, bring the tables up to date, and say what follows."""
        if options["aside"]:
            raise CommandError(
                "--aside needs a Postgres of its own, which this command cannot start. Nothing was changed. Prove the "
                "backup with `rollback-portal restore --aside FILE`, on any machine."
            )
        path = (Path(os.environ.get("PORTAL_CALLED_FROM", ".")) / options["file"].expanduser()).resolve()
        require_supported_version()
        if there := _names_of_what_is_here():
            self._ask(there, options["yes"])
        erased, name = erasure.erased_here(), known_keys.known_name()
        about = backup.restore(path)
        call_command("prepare", new_keys=True, stdout=StringIO())  # those of the copy may have been changed since
        known_keys.rename(name)  # a backup from elsewhere has another, with which no web process here would start
        hold_as_copy(f"a backup of {about.made_at}")
        again = self._erase_again(erased)  # before a word is written: whoever reads may have gone
        self.stdout.write(
            f"Restored as of {about.made_at}: {Organisation.objects.count()} organisations, {Event.objects.count()} "
            "entries of the record. The providers may be ahead of it, so rollbacks are frozen until somebody has "
            "looked: docs/operate.md, “After a restore”."
        )
        for sentence in again:
            self.stdout.write(sentence)

    def _erase_again(self, erased: list[UUID]) -> list[str]:
        """Erase whom the backup has brought back, as far as that is known here; returns what there is to say of it."""
        if not erased:
            return ["Whoever was erased after that moment is back. Erase them again: person erase EMAIL."]
        said = []
        for person in Person.objects.filter(pk__in=erased, erased_at=None).select_related("organisation"):
            try:
                said.append(f"{erasure.erase(person, by=SYSTEM).name} was in the backup, and is erased again.")
            except Refused as refusal:
                self.stderr.write(f"Somebody who was erased is back: {person.email}. {refusal.message}")
        return said

    def _ask(self, there: list[str], yes: bool) -> None:
        if yes:
            return
        question = f"This replaces everything of {', '.join(there)}. Type yes to go on: "
        if not agreed(question):
            raise CommandError("Nothing was changed.")


def _names_of_what_is_here() -> list[str]:
    """Return organisations that a restore would replace; a new database has no tables yet."""
    if Organisation._meta.db_table not in connection.introspection.table_names():
        return []
    return list(Organisation.objects.values_list("name", flat=True)[:3])
