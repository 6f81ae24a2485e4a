"""Helpers shared by `planning/test_risks.py` and related tests."""

from __future__ import annotations

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ResolvedParameters

RISK = "A controller may undo the rollback."


def declare_risk(monkeypatch: pytest.MonkeyPatch, field: str = "risks") -> None:
    resolved = ResolvedParameters(**{field: [RISK]})
    monkeypatch.setattr(type(get_provider("vercel")), "resolve_parameters", lambda *_: resolved)
