#!/usr/bin/env python
"""Entry point for Django management commands."""

import os
import sys

from rollback_portal.console import replace_unencodable_output
from rollback_portal.distribution import VERSION, format_command


def main() -> None:
    """Run a management command. Help output shows the launcher's name, as users rarely run this file directly."""
    replace_unencodable_output()
    if sys.argv[1:] == ["--version"]:  # Django would print its own version
        print(f"Rollback Portal {VERSION}")
        return
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    from apps.portal.management.utility import PortalUtility

    program_name = format_command("portal") if "PORTAL_CALLED_FROM" in os.environ else sys.argv[0]
    PortalUtility([program_name, *sys.argv[1:]]).execute()


if __name__ == "__main__":
    main()
