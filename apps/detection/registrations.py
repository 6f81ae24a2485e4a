"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.detection import pre_approvals
from apps.detection.alarms import merging
from apps.detection.alerts import alert_conditions, ingestion, source_alerts
from apps.detection.monitors import thresholds, trigger_conditions
from apps.detection.response import wakeups
from apps.health.conditions import register_lapse_rule
from apps.health.models import ConditionKind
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

register_lapse_rule(alert_conditions.iter_abandoned_alerts, ConditionKind.ALERT)
register_lapse_rule(trigger_conditions.iter_outdated_readings, ConditionKind.TRIGGER)
