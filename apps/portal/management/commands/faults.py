"""`faults`: run a fault injection campaign on dedicated servers and processes."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from importlib import import_module
from types import ModuleType

from django.core.management.base import BaseCommand, CommandError

NOT_INSTALLED_MESSAGE = (
    "Fault injection requires the test suite, which is not installed. Run this command from a source checkout."
)


class Command(BaseCommand):
    """Exit 1 if an invariant was violated. Runs in a temporary directory and touches no instance."""

    help = "Run rollbacks with fault injection, then check all invariants."
    requires_system_checks = []

    def add_arguments(self, parser: ArgumentParser) -> None:
        self._import_campaign().add_arguments(parser)

    def handle(self, *args: str, **options: object) -> None:
        sys.exit(self._import_campaign().run_command(Namespace(**options)))

    def _import_campaign(self) -> ModuleType:
        """Import the fault injection runner from the test suite. Raises CommandError if the tests are not installed."""
        try:
            return import_module("tests.faults.command")
        except ModuleNotFoundError as error:
            if (error.name or "").startswith("tests"):
                raise CommandError(NOT_INSTALLED_MESSAGE) from None
            raise
