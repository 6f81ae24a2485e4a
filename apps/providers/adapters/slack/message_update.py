"""Idempotent message updates, verified by a content digest in the metadata or by comparing the text."""

from __future__ import annotations

import hashlib

from apps.providers.adapters.slack import blocks
from apps.providers.adapters.slack.search import EVENT_TYPE, fetch_message
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, Observation, ObservedState, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text


def observe_update(access: ConnectionConfig, channel: str, call: ActionCall) -> Observation:
    """Observe whether the message has the target content. Raises ProviderError if it cannot be read."""
    message = fetch_message(access, channel, call.parameters["message"])
    text = str(dig(message, "text") or "")
    # Use a hash: the text may be long, and drift detection only needs to see that it changed.
    identity = {"message": hashlib.sha256(repr((text, dig(message, "blocks"))).encode()).hexdigest()[:32]}
    readings = {"text": sanitise_text(text)}
    if _has_target_content(message, call):
        return Observation(ObservedState.DESIRED, "The message is up to date.", identity, readings)
    return Observation(ObservedState.OTHER, f"Current message text: “{sanitise_text(text)}”.", identity, readings)


def build_payload(access: ConnectionConfig, channel: str, call: ActionCall) -> dict[str, object]:
    """Return the chat.update payload. `blocks` is always included, or Slack would keep the old ones."""
    return {
        "channel": channel,
        "ts": call.parameters["message"],
        "blocks": [],
        **blocks.build_content(call.parameters),
        "metadata": {"event_type": EVENT_TYPE, "event_payload": _build_metadata_payload(access, channel, call)},
    }


def _build_metadata_payload(access: ConnectionConfig, channel: str, call: ActionCall) -> dict[str, object]:
    """Return the digest of the new content, together with the message's existing marker."""
    try:
        current_message = fetch_message(access, channel, call.parameters["message"])
    except ProviderError:
        current_message = None  # in an unreadable channel the marker could not be found anyway
    current_payload = (
        dig(current_message, "metadata", "event_payload")
        if dig(current_message, "metadata", "event_type") == EVENT_TYPE
        else None
    )
    marker_field = (
        {"marker": current_payload["marker"]}
        if isinstance(current_payload, dict) and isinstance(current_payload.get("marker"), str)
        else {}
    )
    return {**marker_field, "content": blocks.compute_digest(call.parameters)}


def _has_target_content(message: object, call: ActionCall) -> bool:
    stored_digest = dig(message, "metadata", "event_payload", "content")
    if stored_digest and dig(message, "metadata", "event_type") == EVENT_TYPE:
        return bool(stored_digest == blocks.compute_digest(call.parameters))
    target_content = blocks.build_content(call.parameters)
    text_matches = blocks.normalise_text(dig(message, "text")) == blocks.normalise_text(target_content["text"])
    return text_matches and blocks.extract_texts(dig(message, "blocks")) == blocks.extract_texts(
        target_content.get("blocks")
    )
