"""The campaign waits for a backlog of notices to drain, but not for a notice that is stuck."""

from contextlib import nullcontext
from types import SimpleNamespace

from tests.faults import campaign


class Outbox:
    """A fake rig, database and clock. Each notice is delivered at its time in `delivery_times`."""

    def __init__(self, delivery_times):
        self.delivery_times = delivery_times
        self.seconds = 0.0

    @property
    def pending_count(self):
        return sum(delivery_time > self.seconds for delivery_time in self.delivery_times)

    def monotonic(self):
        return self.seconds

    def sleep(self, seconds):
        self.seconds += seconds

    def connect_database(self):
        return nullcontext(self)

    def execute(self, sql):
        rows = {
            campaign.PENDING_NOTICES_SQL: ("pending",) if self.pending_count else None,
            campaign.DELIVERED_COUNT_SQL: (len(self.delivery_times) - self.pending_count,),
        }
        return SimpleNamespace(fetchone=lambda: rows[sql])


def test_slow_backlog_is_drained(monkeypatch):
    outbox = Outbox(range(3, 300, 3))
    monkeypatch.setattr(campaign, "time", outbox)

    campaign.wait_for_notices(outbox)

    assert outbox.pending_count == 0


def test_stuck_notice_is_left_for_the_checker(monkeypatch):
    stuck_until = 100 + 2 * campaign.DELIVERY_STALL_SECONDS
    outbox = Outbox([50, 100, stuck_until])
    monkeypatch.setattr(campaign, "time", outbox)

    campaign.wait_for_notices(outbox)

    assert outbox.pending_count == 1
