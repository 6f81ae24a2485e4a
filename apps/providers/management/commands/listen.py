"""bin/portal listen: keep outbound connections to providers that cannot send webhooks here (Slack Socket Mode)."""

import signal
import threading

from django.core.management.base import BaseCommand

from apps.providers.connections.listeners import run_listeners


class Command(BaseCommand):
    """Runs alongside the workers until it is stopped."""

    help = "Keep a socket open for every connection that has an app-level token. Runs until SIGTERM or Ctrl-C."

    def handle(self, *args: object, **options: object) -> None:
        """Run the listeners until SIGTERM or SIGINT."""
        stop_event = threading.Event()
        for signum in (signal.SIGTERM, signal.SIGINT):
            signal.signal(signum, lambda *_: stop_event.set())
        self.stderr.write("Listening on socket-enabled connections. Press Ctrl-C to stop.")
        run_listeners(stop_event)
