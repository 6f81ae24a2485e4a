"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.dual_control import register_change_handler
from apps.databases import exemptions, outages, schedule
from apps.releases.dependencies import DatabaseMonitor, register_database_monitor
from apps.timeline.audit_log import event_recorded

register_change_handler(exemptions.EXEMPTION_CHANGE_KIND, exemptions.apply_approved_exemption)
event_recorded.connect(schedule.on_event_recorded, dispatch_uid="databases.schedule")
register_database_monitor(DatabaseMonitor(outages.list_outages, outages.check_now))
