"""The current runner continues from the state that released runners stored.

Each directory in `stored_state` has the files that its version wrote on the fake Engine, whose clock started at START.
That runner saw 1.0, 2.0 and 3.0 being deployed, and rolled back to 2.0 with a hold. 0.8.0 and 0.9.0 wrote the same
format as 0.7.0. Record another directory when a release changes the format.
"""

import json
import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.runners.support.fake_engine import find_compose
from tests.runners.support.shop import Shop

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")

START = datetime(2026, 1, 1, tzinfo=UTC)
STORED_STATE = Path(__file__).parent / "stored_state"


@pytest.mark.parametrize("version", sorted(path.name for path in STORED_STATE.iterdir()))
def test_history_and_hold_of_a_released_runner_open(version, tmp_path):
    shop = Shop(tmp_path, START)
    for tag in ("1.0", "2.0", "3.0"):
        shop.write(tag, {"image": f"acme/shop:{tag}", "environment": {"LOG_LEVEL": "info"}})
        shop.engine.compose(["up"], {"PATH": os.environ["PATH"]})
    for path in (STORED_STATE / version).glob("*/*"):
        (tmp_path / path.parent.name / path.name).write_text(path.read_text().replace("<project>", str(shop.directory)))
    history = json.loads((shop.engine.state_directory / "history.json").read_text())
    references = {release["version"]: release["reference"] for release in history["releases"]}
    assert sorted(references) == ["1.0", "2.0", "3.0"]

    status = shop.up()
    assert {release["version"]: release["reference"] for release in status["releases"]} == references
    assert (status["current"], status["hold"]["blocked_release"]) == (references["2.0"], references["3.0"])

    shop.roll_back(references["1.0"])
    assert shop.web["version"] == "1.0"
    shop.roll_back(references["3.0"])
    assert (shop.web["version"], shop.hold_path.exists()) == ("3.0", False)
