"""Delivers anchors to the configured webhooks: in order, at least once, with retries after a failure.

Each webhook's progress is stored in a file next to the anchors, so it survives the loss of a worker. The caller
supplies the `post` function because the HTTP module is in a layer above the timeline.
"""

from __future__ import annotations

import hashlib
import json
import logging
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import BinaryIO
from urllib.parse import urlsplit

from django.conf import settings
from django.utils import timezone

from apps.core.clock import format_timestamp
from apps.core.task_isolation import process_each
from apps.timeline.anchors.files import replace_json, try_lock
from rollback_portal.stored_json import parse_stored
from rollback_portal.url_settings import has_credentials

logger = logging.getLogger(__name__)

MAX_ANCHORS_PER_TICK = 200  # the rest waits for the next tick
# The `DeliveryState` attributes that are stored under a different key.
STORED_KEYS = {"delivered_at": "taken_at", "error": "trouble", "failing_since": "since"}
PostFunction = Callable[[str, bytes], None]


class DeliveryError(Exception):
    """A webhook did not accept an anchor. The message is a complete sentence."""


@dataclass
class DeliveryState:
    """A webhook's progress: everything before `offset` was delivered; `digest` hashes the last such line."""

    host: str
    offset: int = 0
    digest: str = ""
    delivered_at: str = ""
    error: str = ""
    failing_since: str = ""


def deliver_pending_anchors(post: PostFunction) -> int:
    """Send each webhook its undelivered anchors, line by line, and return the number delivered.

    `post(url, line)` raises DeliveryError on failure. A webhook locked by another worker is skipped.
    """
    urls = settings.ANCHOR_WEBHOOKS  # they can contain secrets, so a failure names only the position
    return sum(process_each(urls, partial(_lock_and_deliver, post=post), key=urls.index))


def load_state(url: str) -> DeliveryState:
    """Return a webhook's delivery state, or the initial state if its file is missing or invalid."""
    host = None if has_credentials(url) else urlsplit(url).hostname  # it could be part of an unencoded password
    initial = DeliveryState(host or "?")
    attribute_names = {key: name for name, key in STORED_KEYS.items()}
    try:
        stored_fields = json.loads(_get_state_path(url).read_text())
        values = {attribute_names.get(key, key): value for key, value in stored_fields.items()}
        return parse_stored(DeliveryState, asdict(initial) | values)
    except FileNotFoundError, ValueError, TypeError, AttributeError:
        return initial


def _get_state_path(url: str) -> Path:
    """Return the path of the state file. The name is a hash because the URL may contain a secret."""
    return settings.ANCHOR_FOLDER / f"webhook-{hashlib.sha256(url.encode()).hexdigest()[:16]}.json"


def _lock_and_deliver(url: str, post: PostFunction) -> int:
    if not settings.ANCHOR_FILE.exists():
        return 0
    settings.ANCHOR_FOLDER.mkdir(parents=True, exist_ok=True)
    with _get_state_path(url).with_suffix(".lock").open("a") as lock:
        if not try_lock(lock.fileno()):
            return 0
        return _deliver(url, load_state(url), post)


def _deliver(url: str, state: DeliveryState, post: PostFunction) -> int:
    """Post the undelivered audit log checkpoints (one per line), saving progress after each. Return how many."""
    delivered = 0
    for line in _read_pending_lines(state):
        try:
            post(url, line)
        except DeliveryError as error:
            _record_failure(url, state, str(error))
            return delivered
        _record_success(url, state, line)
        delivered += 1
    return delivered


def _record_success(url: str, state: DeliveryState, line: bytes) -> None:
    state.offset += len(line + b"\n")
    state.digest = hashlib.sha256(line).hexdigest()  # lets the next run detect a replaced file
    state.delivered_at = format_timestamp(timezone.now())
    state.error = ""
    state.failing_since = ""
    _save_state(url, state)


def _record_failure(url: str, state: DeliveryState, message: str) -> None:
    """Store the error and when the failures began. An error that repeats is logged only once."""
    if state.error != message:
        logger.warning("Anchor webhook delivery failed and will be retried. %s", message)
    state.error = message
    state.failing_since = state.failing_since or format_timestamp(timezone.now())
    _save_state(url, state)


def _read_pending_lines(state: DeliveryState) -> list[bytes]:
    """Return the next complete lines. Resets `state.offset` to 0 if the anchor file was replaced."""
    with settings.ANCHOR_FILE.open("rb") as file:
        if state.offset and not _matches_saved_offset(file, state):
            state.offset = 0
        file.seek(state.offset)
        batch = [file.readline() for _ in range(MAX_ANCHORS_PER_TICK)]
    return [line.removesuffix(b"\n") for line in batch if line.endswith(b"\n")]


def _matches_saved_offset(file: BinaryIO, state: DeliveryState) -> bool:
    """Return True if the line that ends at the saved offset is still the last one delivered."""
    max_line_bytes = 65536
    start = max(0, state.offset - max_line_bytes)
    file.seek(start)
    preceding = file.read(state.offset - start)
    _, _, last_line = preceding.removesuffix(b"\n").rpartition(b"\n")
    return preceding.endswith(b"\n") and hashlib.sha256(last_line).hexdigest() == state.digest


def _save_state(url: str, state: DeliveryState) -> None:
    replace_json(_get_state_path(url), {STORED_KEYS.get(name, name): value for name, value in asdict(state).items()})
