"""Runs the event handlers as a worker does, without the post-commit signal."""

from contextlib import contextmanager
from unittest.mock import patch

from apps.timeline.consumers import HANDLERS, consume_events
from apps.timeline.models import ChainHead, EventCursor


@contextmanager
def consuming_events():
    """Hand the block's events to their handlers, and ignore the events that set up the test."""
    EventCursor.objects.all().delete()
    for head in ChainHead.objects.all():
        EventCursor.objects.create(organisation_id=head.pk, handler=min(HANDLERS), seq=head.seq)
    yield
    consume_events()


def crashing_after_commit():
    """Drop the block's post-commit callbacks, as if the process died right after each commit."""
    return patch("django.db.backends.base.base.BaseDatabaseWrapper.on_commit")
