"""bin/up: starts the product without demo data, ready for its first administrator."""

import sys

from rollback_portal.instance.commands.launch import run
from rollback_portal.instance.commands.options import parse

if __name__ == "__main__":
    run(parse("up", sys.argv[1:]))
