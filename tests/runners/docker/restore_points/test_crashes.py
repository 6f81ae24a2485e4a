"""A restore that is killed or cancelled in each phase."""

import pytest

from tests.compose.engine_specs import CURRENT_DOCKER, SYSTEM_DOCKER
from tests.support.waiting import wait_until

pytestmark = pytest.mark.engines(SYSTEM_DOCKER, CURRENT_DOCKER)

# A Docker call at which the runner is killed, and whether the names are swapped by then.
PHASES = {
    "staging": ("before", "--single-transaction", False),
    "staged": ("after", "ANALYZE", False),
    "stopped": ("before", "ALLOW_CONNECTIONS False", False),
    "closed": ("after", "ALLOW_CONNECTIONS False", False),
    "edited": ("before", "RENAME TO", False),
    "swapped": ("after", "RENAME TO", True),
    "created": ("after", "--no-start", True),
    "opened": ("after", "ALLOW_CONNECTIONS True", True),
    "started": ("after", "--no-recreate", True),
}


def kill_restore(shop, restore, phase):
    shop.intercept(*PHASES[phase][:2])
    job_id = shop.submit("restore", **restore)
    wait_until(lambda: shop.runner.process.poll() or job_id in shop.portal.results, timeout=300)
    assert job_id not in shop.portal.results, shop.portal.results[job_id]


def wait_until_open(shop):
    wait_until(lambda: shop.psql("SELECT 1").returncode == 0, timeout=120, interval=0.3)


def wait_for_recovery(shop):
    wait_until(shop.fetch_status, condition=lambda status: "restore" not in status["problem"], interval=0.5)


def test_runner_that_is_killed_before_the_swap_returns_to_the_live_release(shop):
    shop.reset()
    point, second = shop.upgrade()
    restore = shop.approve(point, shop.first)
    orders = {"before", "after"}
    for phase in [name for name, (_, _, is_swapped) in PHASES.items() if not is_swapped]:
        kill_restore(shop, restore, phase)
        shop.start_runner()  # which needs no job to recover
        wait_until(lambda: not shop.list_extra_databases(), timeout=120, interval=0.3, description=phase)
        wait_for_recovery(shop)
        assert wait_until(lambda name=phase: shop.order(name), interval=0.3) == "2"
        orders.add(phase)
        assert (shop.project.directory / ".env").read_text() == "TAG=2\n"
        status = shop.fetch_status()
        assert (status["current"], status["restore_points"]["last_restore"]["safety_copy"]) == (second, "")

    shop.succeed("restore", **restore)
    [copy] = shop.list_extra_databases()
    assert (shop.list_orders(), shop.list_orders(copy)) == ({"before"}, orders)


@pytest.mark.parametrize("phase", ["created", "opened", "started"])  # test_data_loss.py has the other one
def test_runner_that_is_killed_after_the_swap_does_not_swap_again(shop, phase):
    shop.reset()
    point, _ = shop.upgrade()
    restore = shop.approve(point, shop.first)
    kill_restore(shop, restore, phase)
    shop.start_runner()
    wait_until_open(shop)
    shop.query("INSERT INTO store.orders VALUES ('meanwhile')")

    assert shop.succeed("restore", **restore)["restore"]["is_finished"]
    [copy] = shop.list_extra_databases()
    assert (shop.list_orders(), shop.list_orders(copy)) == ({"before", "meanwhile"}, {"before", "after"})
    assert shop.order("later") == "1"


def test_reboot_after_the_swap_does_not_start_the_replaced_release(shop):
    shop.reset()
    point, second = shop.upgrade()
    restore = shop.approve(point, shop.first)
    kill_restore(shop, restore, "swapped")
    shop.project.docker("compose", "kill", "db")
    shop.project.docker("start", "restorable-web-1")  # as Docker does at boot, for `restart: always`

    shop.start_runner()
    assert "may be closed" in wait_until(
        lambda: shop.fetch_status()["problem"], condition=lambda problem: "in progress" not in problem
    )
    assert shop.run("restart_service", service="web")["status"] == "rejected"
    assert shop.run("rollback", release=second)["status"] == "rejected"
    shop.succeed("start_service", service="db")

    assert (shop.list_orders(), shop.order("lost")) == ({"before"}, "")
    assert shop.project.docker("ps", "--all", "--quiet", "--filter=ancestor=shop:2") == ""
    assert "undo the restore" in shop.run("rollback", release=second)["message"]
    assert shop.run("start_service", service="web")["status"] == "rejected"
    assert (shop.up(), shop.order("later"), shop.list_tables()) == (shop.first, "1", ["orders"])
    assert shop.succeed("restore", **restore)["restore"]["is_finished"]
    assert shop.list_orders() == {"before", "later"}


def test_up_before_the_swap_does_not_give_the_target_the_live_database(shop):
    shop.reset()
    point, second = shop.upgrade()
    kill_restore(shop, shop.approve(point, shop.first), "edited")
    shop.project.docker("compose", "up", "--detach", "--no-deps", "web")
    assert (shop.project.get_version(), shop.order("lost")) == ("1", "")

    assert shop.run_locally("releases").returncode == 0
    assert (shop.list_orders(), shop.list_extra_databases()) == ({"before", "after"}, [])
    assert shop.project.docker("ps", "--all", "--quiet", "--filter=ancestor=shop:1") == ""
    shop.start_runner()
    assert (shop.up(), shop.order("later")) == (second, "2")


def test_killed_undo_and_cancelled_restore_keep_both_databases(shop):
    shop.reset()
    point, second = shop.upgrade()
    restore = shop.approve(point, shop.first)
    shop.intercept("before", "RENAME TO", f"touch {shop.directory}/blocked; sleep 600")
    job_id = shop.submit("restore", **restore)
    wait_until((shop.directory / "blocked").exists, timeout=300)
    shop.portal.stop_reason = "Cancelled."
    result = shop.wait_for(job_id)
    shop.portal.stop_reason = ""
    assert (result["exit_code"], result["data"]["changed"], result["data"]["restore"]["safety_copy"]) == (1, False, "")
    assert wait_until(lambda: shop.order("cancelled"), interval=0.3) == "2"

    undo = shop.approve(shop.succeed("restore", **restore)["restore"]["safety_copy"], second)
    [copy] = shop.list_extra_databases()
    kill_restore(shop, undo, "edited")
    assert shop.run_locally("releases").returncode == 0
    assert (shop.list_orders(), shop.list_orders(copy)) == ({"before"}, {"before", "after", "cancelled"})
    assert wait_until(lambda: shop.order("later"), interval=0.3) == "1"
