"""Fails a test in which a periodic task isolated an error, which would otherwise only be logged."""

import logging
import threading

import pytest
from django.db import OperationalError

ISOLATING_MODULES = ("apps.core.task_isolation", "apps.notifications.delivery", "apps.timeline.consumers")


@pytest.fixture(autouse=True)
def fail_on_isolated_errors(request):
    """A test that expects such an error uses `caplog`. Lock timeouts and background threads are ignored."""
    errors = []

    def collect(record):
        if record.exc_info and threading.current_thread() is threading.main_thread():
            errors.append(record.exc_info[1])
        return True

    loggers = [logging.getLogger(name) for name in ISOLATING_MODULES]
    for logger in loggers:
        logger.addFilter(collect)
    yield
    for logger in loggers:
        logger.removeFilter(collect)
    unexpected_errors = [error for error in errors if not isinstance(error, OperationalError)]
    if unexpected_errors and "caplog" not in request.fixturenames:
        raise unexpected_errors[0]
