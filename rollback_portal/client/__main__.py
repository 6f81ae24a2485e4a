"""Runs the client without installing it (`python -m rollback_portal.client gate …`), as pipelines/ does."""

import sys

from rollback_portal.client.command_line import main

sys.exit(main(sys.argv[1:]))
