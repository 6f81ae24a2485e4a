"""Django's command dispatcher, extended to refuse a newer database and to warm up before a command that writes."""

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import BaseCommand, ManagementUtility, get_commands

from apps.portal.database.startup import exit_if_database_is_newer

# These load nothing inside a transaction, so they start faster without the warm-up; tests/portal/test_warm_up.py
# checks those that write. New commands get the warm-up by default. `prepare` warms up only if there is data,
# and `restore` only if it does more than check the keys.
SKIP_WARM_UP = frozenset(
    {"audit", "backup", "doctor", "examples", "faults", "freeze", "prepare", "restore", "setup-link", "token"}
)
# An upgrade is reverted with `backup` and `restore`. The others check the database themselves, or use none.
SKIP_SCHEMA_CHECK = frozenset({"backup", "doctor", "examples", "faults", "migrate", "prepare", "restore"})


class PortalUtility(ManagementUtility):
    """Runs `warm_up()` before the project's own commands, but not for their help text."""

    def fetch_command(self, subcommand: str) -> BaseCommand:
        """Return the command. For the project's own, preload slow imports so that they do not prolong a transaction."""
        if isinstance(self.settings_exception, ImproperlyConfigured):
            raise SystemExit(f"CommandError: {self.settings_exception}")  # the form that the launcher passes on
        command = super().fetch_command(subcommand)
        app_name = get_commands()[subcommand]
        is_project_command = app_name.startswith("apps.")
        needs_warm_up = is_project_command and subcommand not in SKIP_WARM_UP
        is_help_command = self.argv[1] != subcommand  # as in `manage.py help SUBCOMMAND`
        has_help_option = "--help" in self.argv or "-h" in self.argv
        wants_help = is_help_command or has_help_option
        if needs_warm_up or subcommand in ("prepare", "restore"):  # which warm up themselves
            settings.SERVES_API = False
        if is_project_command and subcommand not in SKIP_SCHEMA_CHECK and not wants_help:
            exit_if_database_is_newer()
        if needs_warm_up and not wants_help:
            from apps.portal.warm_up import warm_up  # imports models, so it needs django.setup()

            warm_up()
        return command
