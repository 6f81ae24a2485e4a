"""bin/portal listen: keep outbound connections to providers that cannot send webhooks here (Slack Socket Mode)."""

import signal
import threading
from typing import Any

from django.core.management.base import BaseCommand

from apps.providers.connections.listeners import run_listeners


class Command(BaseCommand):
    """Runs alongside the workers until it is stopped."""

    help = "Holds a line open for every connection with an app-level token, until SIGTERM or Ctrl-C."

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the listeners until SIGTERM or SIGINT."""
        stop_event = threading.Event()
        for signum in (signal.SIGTERM, signal.SIGINT):
            signal.signal(signum, lambda *_: stop_event.set())
        self.stderr.write("Holding lines for connections that are set up for one. Stop with Ctrl-C.")
        run_listeners(stop_event)
