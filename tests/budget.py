"""`--budget=SECONDS`: ends a run on an overloaded machine with a report, before CI's time limit kills it."""

import time

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--budget", type=float, metavar="SECONDS", help="stop and fail if tests remain after this time")


def pytest_sessionstart(session: pytest.Session) -> None:
    seconds = session.config.getoption("budget")
    if seconds is not None:
        session.config.pluginmanager.register(TimeBudget(seconds))


class TimeBudget:
    """Starts no test after the deadline. A run that left a test out fails."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.deadline = time.monotonic() + seconds

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> bool | None:
        """Returning True tells pytest that the item is handled."""
        if time.monotonic() < self.deadline:
            return None
        item.session.shouldfail = (
            f"The budget of {self.seconds:g} s ended before every test ran. Run again on a less busy machine."
        )
        return True
