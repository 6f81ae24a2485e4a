#!/usr/bin/env python
"""The management command line."""

import os
import sys

from rollback_portal.distribution import VERSION, called


def main() -> None:
    """Run one management command; its help calls it as people do, who seldom start this file themselves."""
    if sys.argv[1:] == ["--version"]:  # Django would tell its own
        print(f"Rollback Portal {VERSION}")
        return
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    from rollback_portal.management.utility import PortalUtility

    by_people = called("portal") if "PORTAL_CALLED_FROM" in os.environ else sys.argv[0]
    PortalUtility([by_people, *sys.argv[1:]]).execute()


if __name__ == "__main__":
    main()
