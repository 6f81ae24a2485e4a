"""Fixtures shared by the tests of messages."""

from tests.communications.fixtures import (
    api_client_for,
    browser_for,
    chat,
    environment,
    ian,
    incident,
    linked_account,
    lost_signal,
    mallory,
    mia,
    slack,
    stella,
)

__all__ = [
    "api_client_for",
    "browser_for",
    "chat",
    "environment",
    "ian",
    "incident",
    "linked_account",
    "lost_signal",
    "mallory",
    "mia",
    "slack",
    "stella",
]
