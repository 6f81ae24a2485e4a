"""No acknowledged row is lost, and the swap happens at most once. CI runs these."""

import pytest

from tests.compose.engine_specs import CURRENT_DOCKER, SYSTEM_DOCKER
from tests.runners.docker.restore_points.shop import SECRET

pytestmark = pytest.mark.engines(SYSTEM_DOCKER, CURRENT_DOCKER)


def test_restore_and_undo_keep_every_acknowledged_row_despite_a_crash(shop):
    shop.reset()
    point, second = shop.upgrade()
    restore = shop.approve(point, shop.first)

    with shop.write_continuously() as acknowledged:
        shop.intercept("after", "RENAME TO")
        job_id = shop.submit("restore", **restore)
        shop.runner.process.wait()
        shop.start_runner()
        assert shop.wait_for(job_id)["status"] == "interrupted"
        progress = shop.succeed("restore", **restore)["restore"]
    assert progress["is_finished"]
    [copy] = shop.list_extra_databases()
    assert (shop.order("restored"), shop.list_tables()) == ("1", ["orders"])
    restored, displaced = shop.list_orders(), shop.list_orders(copy)
    assert restored & displaced == {"before"}
    assert restored | displaced >= {"after", *acknowledged}

    assert shop.succeed("restore", **restore)["restore"] == progress
    assert (shop.list_extra_databases(), shop.list_orders()) == ([copy], restored)

    shop.succeed("restore", **shop.approve(progress["safety_copy"], second))
    [undo_copy] = shop.list_extra_databases()
    assert (shop.list_orders(), shop.list_orders(undo_copy)) == (displaced, restored)
    assert (shop.order("undone"), shop.list_tables()) == ("2", ["orders", "refunds"])


def test_damaged_dump_and_failed_staging_leave_the_application_running(shop):
    shop.reset()
    # The row cannot be restored under another name, and the error quotes it.
    shop.query("ALTER TABLE store.orders ADD CHECK (current_database() = 'shop')")
    point, _ = shop.upgrade()
    restore = shop.approve(point, shop.first)
    container_ids = shop.project.docker("ps", "--quiet")

    assert shop.run("restore", **restore)["status"] == "rejected"
    assert f"Failing row contains (before, {SECRET})" in shop.project.docker("compose", "logs", "db")
    [dump] = shop.directory.glob("state/**/*.dump")
    assert dump.stat().st_mode & 0o777 == 0o600
    dump.write_bytes(dump.read_bytes()[:-20])
    assert "damaged" in shop.run("restore", **restore)["message"]

    assert (shop.list_extra_databases(), shop.project.docker("ps", "--quiet")) == ([], container_ids)
    assert (shop.list_orders(), shop.order("later")) == ({"before", "after"}, "2")
