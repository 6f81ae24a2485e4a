"""Installs a pinned Vite, and builds each release of the application."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.benchmarks.faulty_releases.spa import server
from tests.benchmarks.faulty_releases.spa.server import Trait
from tests.support.node import ensure_project_built

SOURCE = Path(__file__).parent / "source"
BUILD_VARIABLES = {
    Trait.NEW_TITLE: ["VITE_TITLE=Northwind orders"],
    Trait.VENDOR_CHUNK: ["SPLITS_VENDOR=1"],
    Trait.SCRIPT_THROWS: ["VITE_THROWS=1"],
}


def build_start_command(port: int, version: str, trait: Trait) -> list[str]:
    """Return the command that serves a release, which is built on first use."""
    variables = [f"VERSION={version}", "VITE_TITLE=Shop", *BUILD_VARIABLES.get(trait, [])]
    directory = ensure_project_built("spa", SOURCE, [*variables, "node", "node_modules/vite/bin/vite.js", "build"])
    return [sys.executable, "-I", "-S", server.__file__, str(port), str(directory / "dist"), trait]
