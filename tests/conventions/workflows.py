"""The workflow check of bin/check, which runs actionlint on .github/workflows."""

import subprocess
import sys

from rollback_portal.instance.binaries import ensure_installed
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError, exit_with_error


def main() -> int:
    try:
        prefix = ensure_installed(ROOT / "locks/programs-lint.lock", "the linters", DatabaseUser(), ROOT / ".data-test")
    except LauncherError as error:
        exit_with_error("check", error)
    workflows = sorted((ROOT / ".github/workflows").iterdir())
    # actionlint runs these two programs if it finds them, which would make the result depend on the machine.
    return subprocess.call([prefix / "bin/actionlint", "-shellcheck=", "-pyflakes=", *workflows])


if __name__ == "__main__":
    sys.exit(main())
