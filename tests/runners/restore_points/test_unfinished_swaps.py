"""Which plain switches an unfinished restore allows, and when a status job finishes it."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from rollback_portal.runner.compose.after_switch_run import UNFINISHED_FILE
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.restore_points.records import RestoreRecord, StoredPoint, format_restore_command
from rollback_portal.runner.restore_points.store import PointStore
from tests.runners.support.shop import Shop

DATABASE = Database(DatabaseEngine.POSTGRES, "db", "shop")


def build_point(point_id, release, name=""):
    values = (point_id, datetime.now(UTC).isoformat(), release, "sum", "digest", 1)
    return StoredPoint(*values, safety_copy_name=name, database=DATABASE, server="1/18", oid=1, database_bytes=1)


class RestoredShop(Shop):
    """Ran 1.0, 2.0 and 3.0. The point of 2.0 has been swapped in, and 2.0 was not seen healthy since."""

    def __init__(self, tmp_path, *, is_copy_release_known=True):
        super().__init__(tmp_path)
        self.store = PointStore(self.engine.state_directory)
        self.older, restored = (self.deploy(version, {})["current"] for version in ("1.0", "2.0"))
        point = build_point("point", restored)
        self.displaced = self.deploy("3.0", {})["current"]
        copy = build_point("copy", self.displaced if is_copy_release_known else "", "shop_before_copy")
        self.deploy("2.0", {})
        self.swap = RestoreRecord("shop", point, restored, copy, "", is_swapped=True, is_settled=True)
        self.store.record(self.swap)

    def list_refusals(self, release):
        return self.run_job("preflight", release=release).data["refusals"]

    def is_finished_after_status(self):
        self.run_job("status")
        return self.store.read().last_swap.is_finished


def make_unhealthy(monkeypatch):
    monkeypatch.setattr(ProjectState, "problem", "Service web is unhealthy.")


@pytest.mark.parametrize("is_copy_release_known", [True, False])
def test_only_a_release_whose_database_was_displaced_is_refused(tmp_path, monkeypatch, is_copy_release_known):
    shop = RestoredShop(tmp_path, is_copy_release_known=is_copy_release_known)
    make_unhealthy(monkeypatch)
    [refusal] = shop.list_refusals(shop.displaced)
    assert format_restore_command(shop.displaced, "copy") in refusal
    assert shop.list_refusals(shop.older) == []

    shop.deploy("1.0", {})  # it fails too
    assert shop.list_refusals(shop.displaced) == [refusal]
    assert shop.list_refusals(shop.swap.release) == []

    with shop.store.edit() as index:
        index.points.clear()  # as `delete-safety-copy` does
    assert shop.list_refusals(shop.displaced) == []


def test_status_finishes_a_swap_once_its_release_is_healthy_and_no_command_is_due(tmp_path, monkeypatch):
    shop = RestoredShop(tmp_path)
    with monkeypatch.context() as patch:
        make_unhealthy(patch)
        assert not shop.is_finished_after_status()

    with monkeypatch.context() as patch:
        patch.setattr(shop, "target", replace(shop.target, after_switch=object()))
        (shop.engine.state_directory / UNFINISHED_FILE).write_text(shop.swap.release)
        assert not shop.is_finished_after_status()

    later_attempt = replace(shop.swap, point=shop.swap.safety_copy, is_swapped=False)
    shop.store.record(later_attempt)
    assert shop.is_finished_after_status()
    assert shop.store.read().last_restore == later_attempt
