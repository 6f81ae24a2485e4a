"""Counts the model instances that a block builds. One query can load the same row hundreds of times."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from django.db.models import Model
from django.db.models.signals import post_init


@contextmanager
def count_instances() -> Iterator[Counter[type[Model]]]:
    counts: Counter[type[Model]] = Counter()

    def count(sender: type[Model], **kwargs: object) -> None:
        counts[sender] += 1

    post_init.connect(count)
    try:
        yield counts
    finally:
        post_init.disconnect(count)
