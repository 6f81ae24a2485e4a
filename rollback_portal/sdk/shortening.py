"""Shortens chat, SMS and push messages to their receiver's limit."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.contract import ActionCall, Provider, ValueFormat

_LINK_RE = re.compile(r"https?://\S+")
_BREAK_RE = re.compile(r"\n|(?<=[.!?]) ")  # before a line or a sentence


def shorten_text(text: str, max_length: int, measure: Callable[[str], int] = len) -> str:
    """Return the text, with “…” in place of its middle if it is too long. `measure` gives a text's size as it is sent.

    The last link stays. So do the last lines and sentences, up to half of the limit, because a message ends with what
    readers must do and what was lost.
    """
    if measure(text) <= max_length:
        return text
    breaks = [*(match.start() for match in _BREAK_RE.finditer(text)), len(text)]
    tail_start = breaks[bisect_left(breaks, True, key=lambda start: measure(text[start:]) <= max_length // 2)]
    tail = text[tail_start:]
    links = list(_LINK_RE.finditer(text))

    def cut_before(ending: str) -> str:
        ends = range(1, min(tail_start, max_length) + 1)
        end = bisect_right(ends, max_length, key=lambda end: measure(text[:end] + ending))
        end = next((link.start() for link in links if 0 < link.start() < end < link.end()), end)
        return text[:end] + ending

    shortened = cut_before(f"…{tail}")
    if links and links[-1][0] not in shortened:
        for ending in (f"… {links[-1][0]}{tail}", f"… {links[-1][0]}"):
            if measure(ending) < max_length:
                return cut_before(ending)
    return shortened


def fit_message(provider: Provider, call: ActionCall) -> ActionCall:
    """Return the call with its `MESSAGE` parameters as long as the provider accepts.

    A call that is valid, or invalid for another reason than their length, is returned unchanged.
    """
    if not provider.validate_action(call):
        return call
    declared = [
        parameter for action in provider.actions if action.name == call.action for parameter in action.parameters
    ]
    names = [parameter.name for parameter in declared if parameter.value_format is ValueFormat.MESSAGE]
    texts = {name: call.parameters[name] for name in names if call.parameters.get(name)}
    fitted = replace(call, parameters={**call.parameters, **{name: _shorten(texts[name], 1) for name in texts}})
    if provider.validate_action(fitted):
        return call
    for name in sorted(texts, key=lambda name: len(str(texts[name]))):  # the longest gets the space that is left
        fitted = _extend(provider, fitted, name, texts[name])
    return fitted


def _extend(provider: Provider, call: ActionCall, name: str, value: object) -> ActionCall:
    """Return the call with as much of `value` in the parameter as the provider accepts."""

    def build(length: int) -> ActionCall:
        return replace(call, parameters={**call.parameters, name: _shorten(value, length)})

    lengths = range(1, len(str(value)) + 1)
    return build(bisect_left(lengths, True, key=lambda length: bool(provider.validate_action(build(length)))))


def _shorten(value: object, max_length: int) -> Any:
    if isinstance(value, list):
        return [_shorten(item, max_length) for item in value]
    return shorten_text(value, max_length) if isinstance(value, str) else value
