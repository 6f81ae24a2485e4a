"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.deployments.archiving import register_archive_blocker
from apps.incidents import archive_blockers, commitments, ineligible_commanders
from apps.timeline.audit_log import event_recorded

register_archive_blocker(archive_blockers.list_open_incidents)

commitments.register_follow_up_source(commitments.iter_acknowledgements)


event_recorded.connect(ineligible_commanders.on_event_recorded, dispatch_uid="incidents.commanders")
