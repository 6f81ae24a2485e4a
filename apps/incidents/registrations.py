"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.deployments.services import register_archive_blocker
from apps.incidents.follow_ups import commitments
from apps.incidents.lifecycle import archive_blockers, ineligible_commanders

register_archive_blocker(archive_blockers.list_open_incidents)

commitments.register_follow_up_source(commitments.iter_acknowledgements)
