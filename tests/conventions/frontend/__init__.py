"""Formats and lints CSS and JavaScript with Biome, and templates with djLint.

The files in exempt_files.txt predate these checks. Remove a file from that list when you rewrite it, and add none.
"""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from rollback_portal.instance.binaries import ensure_installed
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser

CONFIG_DIR = Path(__file__).parent
PATTERNS = ("static/css/**/*.css", "static/js/**/*.js", "templates/**/*.html")


def read_exempt_files() -> set[Path]:
    return {ROOT / name for name in (CONFIG_DIR / "exempt_files.txt").read_text().splitlines()}


def list_checked_files() -> list[Path]:
    return sorted({path for pattern in PATTERNS for path in ROOT.glob(pattern)} - read_exempt_files())


def check_files(paths: Sequence[Path], *, fix: bool = False) -> bool:
    """Print the problems in the files, and return True if there are none. With `fix`, format the files first."""
    exit_codes = []
    if assets := [path for path in paths if path.suffix != ".html"]:
        prefix = ensure_installed(ROOT / "locks/programs-lint.lock", "Biome", DatabaseUser(), ROOT / ".data-test")
        biome = [prefix / "bin/biome", "check", "--error-on-warnings", f"--config-path={CONFIG_DIR}", *assets]
        exit_codes.append(subprocess.call([*biome, "--write"] if fix else biome))
    if templates := [path for path in paths if path.suffix == ".html"]:
        djlint = [sys.executable, "-m", "djlint", f"--configuration={ROOT / 'pyproject.toml'}", *templates]
        if fix:
            subprocess.call([*djlint, "--reformat", "--quiet"])  # exits with 1 if it changed a file
        exit_codes.append(subprocess.call([*djlint, "--check", "--lint"]))
    return not any(exit_codes)
