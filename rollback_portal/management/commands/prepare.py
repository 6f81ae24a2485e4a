"""Make the database ready for this version: tables, rights, shipped playbooks and rules."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from django.conf import settings
from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandError
from django.db import connections
from django.db.migrations.loader import MigrationLoader

from apps.accounts.models import Organisation
from apps.approvals.rules.standard_rules import give_rules
from apps.demo import people
from apps.playbooks.shipped import publish_shipped
from apps.rollbacks.engine import known_keys, restore_guard
from apps.rollbacks.models import KnownKeys
from rollback_portal.database_rights import grant
from rollback_portal.database_version import require_supported_version
from rollback_portal.direct_database import open_line, why_pooled


class Command(BaseCommand):
    """`prepare [--demo] [--new-keys] [--alone]`: safe to repeat, also while an older version is running."""

    help = "Migrate with the owner's role, give the application's role its rights, hand out playbooks and rules."
    requires_system_checks = []  # they read every address of the portal, and somebody waits

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Add the options. Django adds --skip-checks only to commands that run system checks."""
        parser.add_argument("--demo", action="store_true", help="make the demo's world as well")
        parser.add_argument(
            "--new-keys", action="store_true", help="SECRET_KEY or ENCRYPTION_KEYS were changed on purpose"
        )
        parser.add_argument(
            "--alone", action="store_true", help="no other machine uses this database: take this one's keys and name"
        )
        parser.add_argument("--skip-checks", action="store_true", help="no effect; accepted for compatibility")

    def handle(self, *args: Any, **options: Any) -> None:
        """Do it all, in this order."""
        owner = "owner" if "owner" in settings.DATABASES else "default"
        alone, new_keys = options["alone"], options["alone"] or options["new_keys"]
        demand_direct()
        require_supported_version(owner)
        with one_after_another(owner):
            demand_known_version(owner)
            demand_the_same_kind(owner, demo=options["demo"])
            demand_known_keys(owner, new=new_keys)
            self._prepare(owner, demo=options["demo"], new_keys=new_keys, alone=alone)

    def _prepare(self, owner: str, *, demo: bool, new_keys: bool, alone: bool) -> None:
        call_command("migrate", database=owner, interactive=False, verbosity=0)
        call_command("createcachetable", database=owner, verbosity=0)
        if owner == "owner":
            grant(owner)
        if alone and known_keys.known_name() != settings.INSTANCE:
            restore_guard.hold_as_copy("another data directory")  # the original may have gone on, or still be running
            known_keys.rename(settings.INSTANCE)
        if new_keys:
            known_keys.renew()
        self.stdout.write(f"PORTAL_INSTANCE={known_keys.make_known()}")  # a second machine takes the name over
        for organisation in Organisation.objects.all():
            publish_shipped(organisation)
            give_rules(organisation)
        if demo:
            from apps.demo.seed import seed

            seed()


@contextmanager
def one_after_another(owner: str) -> Iterator[None]:
    """Wait while another machine prepares the same database: both may have been started at the same moment."""
    with closing(open_line(owner)) as line:
        line.execute("SET statement_timeout = 0")
        line.execute("SET lock_timeout = 0")
        line.execute("SELECT pg_advisory_lock(hashtext('prepare'))")
        yield


def demand_direct() -> None:
    """Refuse the address of a pooler: behind one, a page of one organisation could lack rows or show too many."""
    for alias, variable in (("default", "DATABASE_URL"), ("owner", "DATABASE_OWNER_URL")):
        if alias in settings.DATABASES and (because := why_pooled(alias)):
            raise CommandError(f"{variable} cannot be used. {because} Nothing was changed.")


def demand_the_same_kind(owner: str, *, demo: bool) -> None:
    """Refuse to open a demonstration as an installation, or to make one beside what people have set up."""
    if demo and people.is_installation(owner):
        raise CommandError(
            "This database holds an installation, which a demonstration would open to everybody. Nothing was changed. "
            "Give the demonstration a database of its own."
        )
    if not demo and settings.MODE != "demo" and people.is_demo(owner):
        raise CommandError(
            "This database holds a demonstration: everybody who has seen its sign-in page could open what you add. "
            "Nothing was changed. Give the product a database of its own, or run `retire-demo` first."
        )


def demand_known_keys(owner: str, *, new: bool) -> None:
    """Refuse a machine whose keys are not those that the database is used with.

    The owner reads them: after an interrupted preparation the application may have no right to yet.
    """
    if not new and KnownKeys._meta.db_table in connections[owner].introspection.table_names():
        try:
            known_keys.demand(using=owner)
        except known_keys.OtherKeys as other:
            raise CommandError(f"{other} Nothing was changed.") from None


def demand_known_version(owner: str) -> None:
    """Refuse a database that was left half-way through the migrations which those of today replace.

    Of an app's two, each replaces early ones and late ones, so that one of them always shows it.
    """
    loader = MigrationLoader(connections[owner], replace_migrations=False)
    for migration in loader.replacements.values():
        if len({replaced in loader.applied_migrations for replaced in migration.replaces}) > 1:
            raise CommandError(
                f"This database is of a version that is too old for this one (see {migration}). Nothing was changed. "
                "Start the version before this one first, then this one again."
            )
