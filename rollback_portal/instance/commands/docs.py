"""bin/docs: serves the manual on the loopback address set in mkdocs.yml."""

import os
import sys

from rollback_portal.instance.children import PYTHON

if __name__ == "__main__":
    # A broken link should not stop the preview; bin/check reports it.
    os.execv(PYTHON, (PYTHON, "-m", "mkdocs", "serve", "--no-strict", *sys.argv[1:]))  # noqa: S606
