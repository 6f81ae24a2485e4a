"""Redaction of secrets from messages and logs."""

from __future__ import annotations

import base64
import json
import math
from collections.abc import Iterable, Mapping
from urllib.parse import quote, quote_plus

MASK = "•••"
MIN_SECRET_LENGTH = 6  # shorter values would mask ordinary words


def extract_secrets(credentials: object) -> tuple[str, ...]:
    """Return every string in `credentials` that must be redacted, longest first."""
    candidates = set(_iter_strings(credentials))
    for text in list(candidates):
        candidates.update(text.split())  # redact both "Bearer abc" and "abc"
        candidates.update(text.split(":", 1))  # and both halves of "user:password"
    secrets = [text for text in candidates if len(text) >= MIN_SECRET_LENGTH]
    return tuple(sorted(secrets, key=len, reverse=True))


def redact(text: str, secrets: Iterable[str]) -> str:
    """Mask every secret in `text`, including its URL-encoded, JSON-escaped, hex and base64 forms."""
    for secret in secrets:
        if len(secret) < MIN_SECRET_LENGTH:
            continue
        for variant in _list_encoded_variants(secret):
            text = text.replace(variant, MASK)
    return text


def _iter_strings(value: object) -> Iterable[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        for child in value.values():
            yield from _iter_strings(child)
    elif isinstance(value, list | tuple):
        for child in value:
            yield from _iter_strings(child)


def _list_encoded_variants(secret: str) -> list[str]:
    """Return the forms in which a secret may appear in text (plain, URL, JSON, hex, base64), longest first."""
    raw = secret.encode()
    json_escaped = json.dumps(secret)[1:-1]  # without the enclosing quotes
    variants = {secret, quote(secret, safe=""), quote(secret), quote_plus(secret), json_escaped}
    variants |= {raw.hex(), raw.hex().upper()}
    for offset in range(3):  # base64 output depends on the byte offset (mod 3) within a longer text
        fragment = _encode_base64_fragment(raw, offset)
        url_safe_fragment = fragment.replace("+", "-").replace("/", "_")
        variants |= {fragment, url_safe_fragment}
    maskable_variants = [variant for variant in variants if len(variant) >= MIN_SECRET_LENGTH]
    return sorted(maskable_variants, key=len, reverse=True)


def _encode_base64_fragment(secret: bytes, offset: int) -> str:
    """Return the base64 characters that depend only on the secret when `offset` other bytes precede it."""
    encoded = base64.b64encode(b"\0" * offset + secret).decode()
    start_bit = offset * 8
    end_bit = start_bit + len(secret) * 8
    bits_per_character = 6
    return encoded[math.ceil(start_bit / bits_per_character) : end_bit // bits_per_character]
