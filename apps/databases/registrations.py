"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.dual_control import register_change_handler
from apps.databases import exemptions, outages, reading, schedule
from apps.health.conditions import register_lapse_rule
from apps.health.models import ConditionKind
from apps.releases.dependencies import register_database_check

register_change_handler(exemptions.EXEMPTION_CHANGE_KIND, exemptions.apply_approved_exemption)
register_database_check(reading.check_now)
register_lapse_rule(outages.iter_disconnected, ConditionKind.DEPENDENCY)
