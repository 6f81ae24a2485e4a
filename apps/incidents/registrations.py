"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.deployments.services import register_archive_blocker
from apps.health.conditions import register_lapse_rule
from apps.incidents.follow_ups import commitments
from apps.incidents.impact import reports
from apps.incidents.lifecycle import archive_blockers, ineligible_commanders

register_archive_blocker(archive_blockers.list_open_incidents)
register_lapse_rule(reports.iter_dismissed, *reports.MAX_AGES)

commitments.register_follow_up_source(commitments.iter_acknowledgements)
