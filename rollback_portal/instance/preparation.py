"""Determines, without loading Django, whether the `prepare` command needs to run again."""

import hashlib
import json
from collections.abc import Iterable
from pathlib import Path

from rollback_portal.distribution import PACKAGE, ROOT

# Deliberately more than `prepare` reads, so that no dependency is missed. A code change may trigger one unnecessary
# run, which takes two seconds.
ROOTS = {ROOT, PACKAGE.parent}  # one directory in a checkout, two when installed
INPUT_PATTERNS = (
    "apps/**/*.py",
    "apps/**/*.yaml",
    "rollback_portal/**/*.py",
    "playbooks/**/*",
    "locks/requirements.lock",
)


def compute_fingerprint(
    extra_inputs: Iterable[str], roots: Iterable[Path] = ROOTS, patterns: Iterable[str] = INPUT_PATTERNS
) -> str:
    """Return a SHA-256 digest of `extra_inputs` and the names and contents of the matching files under `roots`."""
    digest = hashlib.sha256("\0".join(extra_inputs).encode())
    files: set[tuple[Path, Path]] = set()
    for root in roots:
        for pattern in patterns:
            files.update((path, root) for path in root.glob(pattern) if path.is_file())
    for path, root in sorted(files):
        if "__pycache__" not in path.parts:
            digest.update(f"\0{path.relative_to(root)}\0".encode())
            digest.update(hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def is_up_to_date(state_file: Path, fingerprint: str) -> bool:
    """Return True if `state_file` holds this fingerprint."""
    try:
        return bool(json.loads(state_file.read_text())["fingerprint"] == fingerprint)
    except OSError, ValueError, KeyError:
        return False


def save_fingerprint(state_file: Path, fingerprint: str) -> None:
    temp_path = state_file.with_name(state_file.name + ".new")
    temp_path.write_text(json.dumps({"fingerprint": fingerprint}) + "\n")
    temp_path.replace(state_file)
