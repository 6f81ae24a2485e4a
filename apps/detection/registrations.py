"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.detection import pre_approvals
from apps.detection.alarms import merging
from apps.detection.alerts import alert_warnings, ingestion, source_alerts
from apps.detection.monitors import thresholds
from apps.detection.response import wakeups
from apps.health.status import register_measurement_source
from apps.incidents.lifecycle import register_merge_handler
from apps.providers.connections import hook_received

# Approval requests: called when the last vote decides a request, or when it expires.
register_decision_handlers(
    pre_approvals.APPROVAL_KIND,
    granted=pre_approvals.on_granted,
    rejected=pre_approvals.on_rejected,
    expired=pre_approvals.on_expired,
    facts=pre_approvals.list_facts,
)

# Webhooks: called once per signed delivery, in the delivery's transaction.
hook_received.connect(ingestion.handle_webhook)

register_merge_handler(merging.move_signals)

# Pages: the health of each environment.
register_measurement_source(thresholds.iter_measurements)
register_measurement_source(alert_warnings.iter_warnings)
