"""A second machine on the same database and broker: refused with keys of its own, and a full half with the same.

Its data directory and its processes are its own. Both machines are this one, so what is tried with real ones apart is
only that a lost worker's lease runs out: `tests/rollbacks/test_leases.py` has that.
"""

from __future__ import annotations

import contextlib
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx
import pytest

from rollback_portal.instance import environment
from rollback_portal.instance.data_dir import Places
from tests.acceptance.client import Api, told
from tests.acceptance.conftest import DOMAIN
from tests.acceptance.instance import ROOT, Product
from tests.acceptance.world import Look, World

SHARED = ("DATABASE_URL", "DATABASE_OWNER_URL", "REDIS_URL", "OUTBOUND_ALLOW")
PASSWORD = "correct horse battery"


@pytest.fixture(scope="module")
def second(product: Product) -> Iterator[Product]:
    """A machine that knows the first one's servers, and was just refused for its keys, which are then brought over."""
    folder = Path(tempfile.mkdtemp(prefix="portal second "))
    machine, first = Product(folder, 0), Places(product.data)
    known = environment.kept(first.environment)
    machine.env |= {name: known[name] for name in SHARED}
    command = [str(ROOT / "bin" / "up"), "--port", str(machine.port), "--data-dir", str(machine.data)]
    refused = subprocess.run(command, env=machine.env, capture_output=True, text=True, timeout=600)
    assert refused.returncode == 1
    assert "used with another SECRET_KEY and other ENCRYPTION_KEYS" in refused.stderr.splitlines()[-1], refused.stderr
    shutil.copy(first.keys, Places(machine.data).keys)
    try:
        machine.start()
        yield machine
    finally:
        machine.stop()
        shutil.rmtree(folder, ignore_errors=True)


def test_a_credential_entered_at_one_machine_opens_at_the_other(second: Product, world: World) -> None:
    admin = world.people.admin
    there = Api(second.url, admin.token, admin.who)
    check = there.post(f"/connections/{world.connections['hosting']}/checks").must(200)
    assert check["ok"], check


def test_a_sign_in_counts_at_both(product: Product, second: Product, world: World) -> None:
    email = f"traveller@{DOMAIN}"
    product.portal("person", "create", email, "--organisation", "acme", "--password-stdin", said=PASSWORD)
    with httpx.Client(timeout=60, trust_env=False) as browser:
        form = browser.get(f"{product.url}/accounts/login/").text
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', form)
        assert token
        said = {"csrfmiddlewaretoken": token[1], "login": email, "password": PASSWORD}
        assert browser.post(f"{product.url}/accounts/login/", data=said).status_code == 302
        assert browser.get(f"{second.url}/profile/").status_code == 200


def test_a_run_goes_on_at_the_other_machine_and_sends_each_step_once(
    product: Product, second: Product, new_world: Callable[[Look], World]
) -> None:
    world = new_world(Look()).prepare("hosting", "flags")
    rollback = world.propose("only-flags")
    second.signal("worker", signal.SIGSTOP)  # so that it is the first machine's worker who begins
    with contextlib.ExitStack() as afterwards:
        with contextlib.ExitStack() as meanwhile, world.flags.holds() as request:
            meanwhile.callback(second.signal, "worker", signal.SIGCONT)
            world.approve(rollback)
            request.wait()
            assert product.process
            product.process.send_signal(signal.SIGSTOP)  # so that nobody starts the lost worker again
            afterwards.callback(product.process.send_signal, signal.SIGCONT)
            product.signal("worker", signal.SIGKILL)
        done = world.people.commander.wait(rollback["id"], within=300)
    assert done["state"] == "succeeded", told(done)
    assert world.effects() == {"flags": ["new-share-links off", "milestone-drag off"]}
    world.close()
