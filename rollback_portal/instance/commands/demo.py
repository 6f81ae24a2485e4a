"""bin/demo: the product with four organisations, simulated providers, and a bad release to roll back."""

import sys

from rollback_portal.console import replace_unencodable_output
from rollback_portal.instance.commands.launch import run
from rollback_portal.instance.commands.options import parse

if __name__ == "__main__":
    replace_unencodable_output()
    run(parse("demo", sys.argv[1:]))
