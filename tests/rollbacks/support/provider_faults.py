"""Helpers shared by `engine/test_provider_faults.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.rollbacks.models import Attempt, Rollback

ONLY_HOSTING = """
version: 1
slug: only-hosting
name: Only hosting
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def list_effective_requests(scenario: Any) -> list[Any]:
    return [entry for entry in scenario.outside.journal("vercel") if entry["effects"]]


def list_attempt_states(rollback: Rollback) -> list[str]:
    return list(Attempt.objects.filter(rollback=rollback).order_by("number").values_list("state", flat=True))
