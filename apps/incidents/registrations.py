"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.deployments.archiving import register_archive_blocker
from apps.incidents import archive_blockers, commitments, ineligible_commanders

register_archive_blocker(archive_blockers.list_open_incidents)

commitments.register_follow_up_source(commitments.iter_acknowledgements)
