"""What a worker does to turn audit events into delivered messages."""

from apps.communications.delivery import deliver_due
from apps.timeline.consumers import consume_events


def deliver_messages():
    """Queue the messages of all new events, send what is due, and return the number delivered."""
    consume_events()
    return deliver_due()
