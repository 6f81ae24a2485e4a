"""`doctor`: run the installation's health checks."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from collections.abc import Iterable
from typing import Any

from django.core.management.base import BaseCommand

from apps.portal.backup.archive import resolve_path
from apps.portal.monitoring.dependency_audit import audit_packages
from apps.portal.monitoring.doctor import ERROR, Finding, run_checks
from apps.portal.monitoring.doctor.backups import check_backup, check_recent_backups
from apps.portal.monitoring.doctor.engine import check_workers
from apps.portal.monitoring.engine_status import load_engine_status
from apps.portal.monitoring.mail_server import check_mail_server


class Command(BaseCommand):
    """Exit 0 unless a check reports an error. Warnings are printed but do not fail.

    With --audit: exit 1 if a package has a known vulnerability, or 3 if the audit was incomplete.
    """

    help = "Check the database, roles, migrations, workers, broker, settings and backups."
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--worker", action="store_true", help="only check that a worker passes its self-test")
        parser.add_argument(
            "--audit", action="store_true", help="only check installed packages for known vulnerabilities"
        )
        parser.add_argument(
            "--backup", nargs="+", metavar="FILE", help="only check that these backups have the keys to their secrets"
        )

    def handle(self, *args: str, **options: Any) -> None:
        if options["audit"]:
            report = audit_packages()
            self._print_findings(report.findings)
            sys.exit(report.exit_code)

        if options["backup"]:
            findings = [check_backup(resolve_path(file)) for file in options["backup"]]
        elif options["worker"]:
            findings = list(check_workers(load_engine_status()))
        else:
            findings = [*run_checks(), *check_mail_server(), *check_recent_backups()]
        self._print_findings(findings)
        has_errors = any(finding.level == ERROR for finding in findings)
        sys.exit(1 if has_errors else 0)

    def _print_findings(self, findings: Iterable[Finding]) -> None:
        for finding in findings:
            self.stdout.write(f"{finding.level:8} {finding.text}")
