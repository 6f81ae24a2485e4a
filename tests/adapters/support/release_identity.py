"""Helpers shared by `cluster/test_release_identity.py` and related tests."""

from __future__ import annotations

GOOD_DIGEST, BAD_DIGEST = f"sha256:{'a' * 64}", f"sha256:{'b' * 64}"
