"""`rollback-portal examples`: prints the files that the manual says to copy."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from rollback_portal.console import use_utf8_output
from rollback_portal.distribution import PACKAGE, ROOT

PIPELINE_PATTERNS = ("*.yml", "github/**/*.yml", "runner/*.*", "script-hosting/*.*")
ADAPTER_PATTERNS = ("kubernetes/role*.yaml",)


class Command(BaseCommand):
    help = "List the example files, such as CI jobs, alert rules and rollback scripts, or print one."
    requires_system_checks = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name", nargs="?", metavar="NAME", help="The file to print.")

    def handle(self, *args: Any, name: str | None, **options: Any) -> None:
        examples = list_examples()
        listing = "\n".join(sorted(examples))
        if name is None:
            self.stdout.write(listing)
            return
        matches = [path for full_name, path in examples.items() if name in (full_name, path.name)]
        if len(matches) != 1:
            raise CommandError(f"“{name}” does not identify an example. Use one of these names:\n{listing}")
        use_utf8_output()
        self.stdout.write(matches[0].read_text(encoding="utf-8"), ending="")


def list_examples() -> dict[str, Path]:
    """Return the example files by name."""
    pipelines = _find_files(ROOT / "pipelines", PIPELINE_PATTERNS)
    kustomize_base = {f"kustomize/{path.name}": path for path in ROOT.glob("pipelines/kubernetes/*.yaml")}
    return pipelines | kustomize_base | _find_files(PACKAGE / "adapters", ADAPTER_PATTERNS)


def _find_files(directory: Path, patterns: tuple[str, ...]) -> dict[str, Path]:
    return {path.relative_to(directory).as_posix(): path for pattern in patterns for path in directory.glob(pattern)}
