"""Entry point of `runner.pyz` and `python -m rollback_portal.runner`. Older Python versions must parse it."""

import glob
import os
import sys

MIN_PYTHON_VERSION = (3, 11)
INTERPRETER_PATTERNS = ("/usr/bin/python3.[0-9][0-9]", "/usr/local/bin/python3.[0-9][0-9]")

if sys.version_info < MIN_PYTHON_VERSION:
    # The portal prints every command with `python3`, which stays old after a newer package is installed beside it.
    is_zipapp = sys.argv[0].endswith(".pyz")
    for pattern in INTERPRETER_PATTERNS:
        for interpreter in sorted(glob.glob(pattern)):
            is_supported = int(interpreter.rpartition(".")[2]) >= MIN_PYTHON_VERSION[1]
            is_current = os.path.realpath(interpreter) == os.path.realpath(sys.executable)
            if is_zipapp and is_supported and not is_current and os.access(interpreter, os.X_OK):
                os.execl(interpreter, interpreter, *sys.argv)  # noqa: S606 # a system interpreter
    sys.exit(
        "The runner requires Python 3.11 or newer (found: " + sys.version.split()[0] + "). "
        "Install a package such as python3.11, and run this command again."
    )
else:
    from rollback_portal.runner.command_line import main

    sys.exit(main(sys.argv[1:]))
