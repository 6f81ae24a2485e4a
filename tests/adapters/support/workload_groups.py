"""Helpers shared by `cluster/test_workload_groups.py` and related tests."""

from __future__ import annotations

from dataclasses import replace

from tests.adapters.cluster.conftest import Shop


def select(shop: Shop, workload: str) -> None:
    shop.access = replace(shop.access, settings={**shop.access.settings, "workload": workload})
