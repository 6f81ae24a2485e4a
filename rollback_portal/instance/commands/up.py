"""bin/up: starts the product without demo data, ready for its first administrator."""

import sys

from rollback_portal.console import replace_unencodable_output
from rollback_portal.instance.commands.launch import run
from rollback_portal.instance.commands.options import parse

if __name__ == "__main__":
    replace_unencodable_output()
    run(parse("up", sys.argv[1:]))
