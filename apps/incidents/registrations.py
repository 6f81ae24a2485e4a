"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.deployments.archiving import register_archive_blocker
from apps.deployments.targets.eligibility import register_incident_source
from apps.incidents import archive_blockers, commitments, ineligible_commanders, release_evidence
from apps.timeline.audit_log import event_recorded

register_archive_blocker(archive_blockers.list_open_incidents)
register_incident_source(release_evidence.INCIDENT_SOURCE)

commitments.register_follow_up_source(commitments.iter_acknowledgements)


event_recorded.connect(ineligible_commanders.on_event_recorded, dispatch_uid="incidents.commanders")
