"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.dual_control import register_change_handler
from apps.databases import exemptions, outages, schedule
from apps.releases.dependencies import DatabaseMonitor, register_database_monitor

register_change_handler(exemptions.EXEMPTION_CHANGE_KIND, exemptions.apply_approved_exemption)
register_database_monitor(DatabaseMonitor(outages.list_outages, outages.check_now))
