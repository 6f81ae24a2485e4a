"""The gauges that `/metrics` reports. These declarations generate docs/reference/prometheus-metrics.md."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from prometheus_client.metrics_core import GaugeMetricFamily


@dataclass(frozen=True)
class Gauge:
    name: str
    description: str
    labels: tuple[str, ...] = ()

    def build(self, value: float | None = None) -> GaugeMetricFamily:
        """Return the metric with one unlabelled value, or with no samples yet."""
        return GaugeMetricFamily(self.name, self.description, value, self.labels or None)

    def build_by_label(self, values: Mapping[str, float]) -> GaugeMetricFamily:
        """Return the metric with a sample for each value of its only label."""
        metric = self.build()
        for label_value, value in values.items():
            metric.add_metric([label_value], value)
        return metric

    def build_age(self, since: datetime | None, now: datetime) -> GaugeMetricFamily:
        return self.build(max(0.0, (now - since).total_seconds()) if since else 0.0)


INFO = Gauge("portal_info", "Running portal version.", ("version",))
DISK_FREE = Gauge("portal_disk_free_bytes", "Free disk space in this machine's data directory.")
READY = Gauge("portal_ready", "1 if an approved rollback could run.")
BLOCKER = Gauge("portal_blocker", "1 for each reason why rollbacks cannot run.", ("reason",))
DATABASE_UP = Gauge("portal_database_up", "1 if Postgres is reachable.")
BROKER_UP = Gauge("portal_broker_up", "1 if the broker is reachable.")
WORKERS = Gauge("portal_workers", "Number of live workers.")
HEALTHY_WORKERS = Gauge("portal_healthy_workers", "Number of live workers that pass the self-test.")
SELF_TEST_AGE = Gauge("portal_self_test_age_seconds", "Age of the latest self-test that a live worker passed, if any.")
FREEZES = Gauge("portal_rollback_freezes", "Active rollback freezes, caused by a restore or a user.", ("cause",))
TASK_FAILURES = Gauge(
    "portal_periodic_task_failures",
    "Items that a periodic task keeps failing on. A failure of the whole task counts as one.",
    ("task",),
)
ROLLBACKS = Gauge("portal_rollbacks", "Unfinished rollbacks.", ("state",))
OLDEST_ROLLBACK = Gauge("portal_rollbacks_oldest_seconds", "Age of the oldest unfinished rollback.", ("state",))
REQUESTS = Gauge("portal_approval_requests", "Open approval requests.", ("kind",))
OLDEST_REQUEST = Gauge("portal_approval_requests_oldest_seconds", "Age of the oldest open approval request.", ("kind",))
MESSAGES = Gauge("portal_messages", "Notifications due for delivery.", ("state",))
OLDEST_MESSAGE = Gauge("portal_messages_oldest_seconds", "Age of the oldest notification that is due.", ("state",))
RUNNER_UP = Gauge(
    "portal_runner_up",
    "1 if an enrolled runner that a connection uses is online, and 0 if it is offline or revoked.",
    ("organisation", "runner", "runner_id"),  # the ID too, because a revoked runner's name can be reused
)
ENVIRONMENT_LABELS = ("organisation", "service", "environment", "production")
READINESS = Gauge(
    "portal_rollback_readiness", "1 for the current readiness state, 0 for the others.", (*ENVIRONMENT_LABELS, "state")
)
READINESS_AGE = Gauge(
    "portal_rollback_readiness_age_seconds", "Age of the last readiness check, if any.", ENVIRONMENT_LABELS
)
PROBE_DELAY = Gauge("portal_probe_late_seconds", "Delay of the most overdue synthetic check.")
SLOW_PROBES = Gauge("portal_probe_slow_environments", "Environments with synthetic checks behind schedule.")
PROBE_SLOWDOWN = Gauge(
    "portal_probe_slowdown", "Highest ratio of actual to configured synthetic check interval, or 1 if none is late."
)
# "record" in these names means the audit log.
AUDIT_LOG_INTACT = Gauge("portal_record_whole", "1 if the audit log passed its last verification.")
UNANCHORED_AGE = Gauge("portal_record_unanchored_seconds", "Age of the oldest unanchored audit log entry.")
BACKUP_AGE = Gauge("portal_backup_age_seconds", "Age of the latest backup that `backup` made on this machine, if any.")
