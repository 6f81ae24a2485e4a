"""Turns an environment's state into queued messages."""

from apps.core.clock import frozen_at
from apps.notifications.models import Notification
from apps.timeline.consumers import consume_events
from tests.detection.support.response import respond


def queue_messages(environment, at):
    """Run the response loop at that time, and the handlers of its events."""
    with frozen_at(at):
        respond(environment)
    consume_events()


def list_message_kinds(**filters):
    keys = Notification.objects.filter(**filters).order_by("created_at").values_list("deduplication_key", flat=True)
    return [key.partition(":")[0] for key in keys]
