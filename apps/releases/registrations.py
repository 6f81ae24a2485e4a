"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.health.conditions import register_lapse_rule
from apps.health.models import ConditionKind
from apps.health.status import register_measurement_source
from apps.providers.connections import hook_received
from apps.releases.gate import redeployment
from apps.releases.targets import image_checks
from apps.releases.tracking import host_polling
from apps.releases.tracking.conditions import iter_unreported_stores, register_release_writer
from apps.releases.verification import current_health, retries
from apps.releases.verification.conditions import record_release_conditions

register_decision_handlers(
    redeployment.APPROVAL_KIND,
    granted=redeployment.on_granted,
    facts=redeployment.list_facts,
    emergency=redeployment.describe_emergency,
    is_withdrawable=True,
)

register_measurement_source(current_health.iter_findings)
register_release_writer(record_release_conditions)
register_lapse_rule(iter_unreported_stores, ConditionKind.DEPENDENCY)

# A webhook from a hosting provider triggers an immediate poll for the live release.
hook_received.connect(host_polling.handle_webhook, dispatch_uid="releases.host_polling")
