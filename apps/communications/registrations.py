"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.people.erasure import register_erasure_cleanup
from apps.communications import dispatcher, erasure
from apps.communications.releases import failed_verifications
from apps.releases.verification.hooks import register_failure_handler
from apps.timeline.audit_log import event_recorded

event_recorded.connect(dispatcher.handle_event, dispatch_uid="communications.telling")
register_failure_handler(failed_verifications.notify_of_failure)
register_erasure_cleanup(erasure.erase_contact_data)
