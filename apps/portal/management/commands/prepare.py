"""`prepare`: set up the database for this version: schema, grants, bundled playbooks and rules."""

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
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.core.schema_version import require_known_migrations
from apps.demo import people
from apps.people.sign_in import first_administrator
from apps.playbooks import legacy_autosaves
from apps.playbooks.shipped import publish_applicable
from apps.portal.backup.restore_lock import is_restore_running
from apps.portal.backup.revocations import journal
from apps.portal.database.functions import drop_functions, list_unused_functions
from apps.portal.database.grants import grant_privileges
from apps.portal.database.other_versions import find_running_processes
from apps.portal.database.pooler_check import detect_pooler, open_raw_connection
from apps.portal.database.version import require_supported_version
from apps.portal.warm_up import warm_up
from apps.providers.models import Runner
from apps.providers.runners import describe_unsupported_version, track_version
from apps.rollbacks.engine import cluster_identity, known_keys, restore_guard
from apps.rollbacks.models import KnownKeys
from rollback_portal.instance import start_gate


class Command(BaseCommand):
    """`prepare [--demo] [--new-keys] [--single-node] [--setup-link]`. Idempotent."""

    help = (
        "Run migrations as the owner role, grant privileges to the application role, and install the default "
        "playbooks and approval rules."
    )
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--demo", action="store_true", help="also seed the demo data")
        parser.add_argument("--new-keys", action="store_true", help="accept a changed SECRET_KEY or ENCRYPTION_KEYS")
        parser.add_argument(
            "--single-node",
            action="store_true",
            help="single-machine database: adopt this machine's keys and instance name",
        )
        parser.add_argument("--setup-link", action="store_true", help="print a setup link if no organisation exists")

    def handle(self, *args: str, **options: Any) -> None:
        """Check the preconditions and prepare the database, under an advisory lock."""
        owner_alias = "owner" if "owner" in settings.DATABASES else "default"
        single_node = options["single_node"]
        new_keys = options["new_keys"]
        if options["demo"]:
            warm_up()  # while the launcher downloads and starts Postgres
        start_gate.wait_for_release()
        require_direct_connection()
        require_supported_version(owner_alias)
        with hold_prepare_lock(owner_alias):
            require_known_migrations(owner_alias)
            require_upgradable_schema(owner_alias)
            require_matching_mode(owner_alias, demo=options["demo"])
            # With a single machine, changed keys are intentional.
            require_known_keys(owner_alias, keys_changed=new_keys or single_node)
            self._prepare(owner_alias, demo=options["demo"], new_keys=new_keys, single_node=single_node)
        for warning in cluster_identity.list_detection_warnings():
            self.stderr.write(warning)
        if options["setup_link"] and not Organisation.objects.exists():
            self.stdout.write(f"SETUP_URL={first_administrator.create_link()}")

    def _prepare(self, owner_alias: str, *, demo: bool, new_keys: bool, single_node: bool) -> None:
        """Migrate the schema, register this machine's keys, and install the default playbooks and rules."""
        call_command("migrate", database=owner_alias, interactive=False, verbosity=0)
        drop_unused_functions(owner_alias)
        call_command("createcachetable", database=owner_alias, verbosity=0)
        if owner_alias == "owner":  # a separate role owns the schema, so the application role needs grants
            grant_privileges(owner_alias)

        # Setting up an organisation needs slow imports. Do them now, not inside its transactions below.
        if Organisation.objects.exists():
            warm_up()
        if single_node and known_keys.get_instance_name() != settings.INSTANCE:
            # The data directory was moved or copied. Freeze rollbacks, which the original may have run or be running.
            restore_guard.halt_as_copy("another data directory")
            known_keys.set_instance_name(settings.INSTANCE)
        if new_keys or single_node:
            known_keys.accept_new_keys()
        instance_name = known_keys.register_keys(is_portal_config=new_keys)
        self.stdout.write(f"PORTAL_INSTANCE={instance_name}")  # the launcher on a second machine adopts this name

        for organisation in Organisation.objects.all():
            publish_applicable(organisation)
            create_missing_rules(organisation)
        legacy_autosaves.migrate_all()
        self.finish_interrupted_restore()
        self.report_runner_versions()
        if demo:
            from apps.demo.seed import seed

            seed()

    def report_runner_versions(self) -> None:
        """Name the unsupported runners. They do not block the upgrade, because their replacement is downloaded here."""
        for runner in Runner.objects.filter(revoked_at=None).select_related("organisation").order_by("name"):
            track_version(runner)
            if problem := describe_unsupported_version(runner):
                self.stderr.write(f"In {runner.organisation.slug}: {problem}")

    def finish_interrupted_restore(self) -> None:
        """Freeze rollbacks and reapply revocations if the `restore` of a version up to 0.11.0 ended half-way."""
        if journal.is_restore_unfinished() and not is_restore_running():
            # Imported here, because it loads most apps and would slow down every start.
            from apps.portal.backup.revocations.reapply import reapply_revocations

            restore_guard.halt_as_copy("an interrupted restore")
            self.stderr.write("\n".join(["Finished an interrupted restore.", *reapply_revocations().format_lines()]))


@contextmanager
def hold_prepare_lock(owner_alias: str) -> Iterator[None]:
    """Hold an advisory lock, so that machines that start simultaneously prepare the database in turn."""
    with closing(open_raw_connection(owner_alias)) as lock_connection:
        lock_connection.execute("SET statement_timeout = 0")
        lock_connection.execute("SET lock_timeout = 0")
        lock_connection.execute("SELECT pg_advisory_lock(hashtext('prepare'))")
        yield


def drop_unused_functions(owner_alias: str) -> None:
    """Drop the generated functions of other versions, unless one with the same migrations is still running."""
    signatures = list_unused_functions(owner_alias)
    if signatures and not find_running_processes(owner_alias):
        drop_functions(owner_alias, signatures)


def require_direct_connection() -> None:
    """Reject a connection pooler, behind which row-level security could hide rows or expose other tenants'."""
    for alias, variable in (("default", "DATABASE_URL"), ("owner", "DATABASE_OWNER_URL")):
        if alias not in settings.DATABASES:
            continue
        if reason := detect_pooler(alias):
            raise CommandError(f"{variable} cannot be used. {reason} Nothing was changed.")


def require_matching_mode(owner_alias: str, *, demo: bool) -> None:
    """Refuse to use a demo database as a real installation, or to add demo data to a real one."""
    if demo and people.is_installation(owner_alias):
        raise CommandError(
            "This database contains a regular installation, which the demo's public credentials would "
            "expose. Nothing was changed. Use a separate database for the demo."
        )
    expects_demo = demo or settings.MODE == "demo"
    if not expects_demo and people.is_demo(owner_alias):
        raise CommandError(
            "This database contains a demo with public sign-in credentials, which would expose any real "
            "data. Nothing was changed. Use a separate database, or run `retire-demo` first."
        )


def require_known_keys(owner_alias: str, *, keys_changed: bool) -> None:
    """Reject a machine whose keys differ from those registered in the database.

    Reads as the owner role, because after an interrupted run the application role may have no privileges yet.
    """
    if keys_changed:
        return  # the operator has accepted the new keys
    table_names = connections[owner_alias].introspection.table_names()
    if KnownKeys._meta.db_table not in table_names:
        return  # not migrated yet, so no keys are registered
    try:
        known_keys.require_matching_keys(using=owner_alias)
    except known_keys.KeyMismatchError as error:
        raise CommandError(f"{error} Nothing was changed.") from None


def require_upgradable_schema(owner_alias: str) -> None:
    """Reject a database that has applied only some of the migrations that a squashed migration replaces.

    Such a database dates from before the squash, and only the previous version can bring it up to date.
    """
    loader = MigrationLoader(connections[owner_alias], replace_migrations=False)
    for migration in loader.replacements.values():
        applied = [replaced for replaced in migration.replaces if replaced in loader.applied_migrations]
        is_partly_applied = 0 < len(applied) < len(migration.replaces)
        if is_partly_applied:
            raise CommandError(
                f"The database schema is too old to upgrade directly (see {migration}). Nothing was changed. "
                "Start the previous version first, then upgrade to this one."
            )
