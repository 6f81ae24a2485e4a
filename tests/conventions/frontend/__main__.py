"""The front-end check of bin/check."""

import argparse
import sys

from rollback_portal.instance.terminal import LauncherError, exit_with_error
from tests.conventions.frontend import check_files, list_checked_files

COMMAND = ".venv/bin/python -m tests.conventions.frontend"


def main() -> None:
    parser = argparse.ArgumentParser(prog=COMMAND, description="Check new CSS, JavaScript and templates.")
    parser.add_argument("--fix", action="store_true", help="format the files")
    options = parser.parse_args()
    try:
        has_passed = check_files(list_checked_files(), fix=options.fix)
    except LauncherError as error:
        exit_with_error("check", error)
    if not has_passed:
        sys.exit(f"To fix formatting, run: {COMMAND} --fix")


if __name__ == "__main__":
    main()
