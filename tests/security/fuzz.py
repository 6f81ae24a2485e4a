"""Run test_fuzz for any duration: python -m tests.security.fuzz --seconds 600 --role viewer

Needs DATABASE_URL and the other test variables. Without a role, every actor is used in turn.
"""

from __future__ import annotations

import argparse
import os
import sys

import pytest


def main() -> int:
    """Run the fuzzer and return pytest's exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.security.fuzz", description=__doc__)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--role", default="", help="a persona from tests/security/world.py")
    args = parser.parse_args()
    os.environ["FUZZ_SECONDS"], os.environ["FUZZ_ROLE"] = str(args.seconds), args.role
    return int(pytest.main(["-q", "-s", "-p", "no:cacheprovider", "tests/security/test_fuzz.py"]))


if __name__ == "__main__":
    sys.exit(main())
