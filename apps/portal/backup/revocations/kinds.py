"""What a restore does about each kind of audit event that followed the backup.

An event that restricts access, changes to production or what is published is either reapplied or listed for review.
`tests/portal/test_restore_classification.py` has the harmless kinds, and fails for a kind that is in neither place.
"""

from __future__ import annotations

from apps.accounts import events as account_events
from apps.approvals import events as approval_events
from apps.chat import events as chat_events
from apps.databases import events as database_events
from apps.deployments import events as deployment_events
from apps.detection import events as detection_events
from apps.drills import events as drill_events
from apps.incidents import events as incident_events
from apps.notifications import events as notification_events
from apps.playbooks import events as playbook_events
from apps.postmortems import events as postmortem_events
from apps.providers import events as provider_events
from apps.rollbacks import events as rollback_events
from apps.status_pages import events as status_events
from apps.timeline.event_kinds import EventKind
from apps.webhooks import events as webhook_events

PASSWORD_KINDS = (account_events.PASSWORD_CHANGED, account_events.ACCOUNT_RECLAIMED)
MFA_KINDS = (
    account_events.ACCOUNT_RECLAIMED,
    account_events.FACTOR_ADDED,
    account_events.FACTOR_REMOVED,
    account_events.MFA_RESET,
    account_events.RECOVERY_CODES_REGENERATED,
)
# Each group replaces one secret. Reapplying it needs the newer value, which only the replaced database has.
SECRET_KIND_GROUPS = (PASSWORD_KINDS, MFA_KINDS, (provider_events.CREDENTIALS_REPLACED,), (webhook_events.ROTATED,))

# These end a credential that can be issued again. The response to a takeover always follows it, so skipping them with
# the intruder's changes would revive what leaked.
CREDENTIAL_KINDS = (
    account_events.INVITATION_DECLINED,
    account_events.INVITATION_REVOKED,
    account_events.TOKEN_REVOKED,
    chat_events.CHAT_UNLINKED,
    drill_events.CALENDAR_REVOKED,
    notification_events.DEVICE_REMOVED,
    provider_events.RUNNER_ENROLLED,
    provider_events.RUNNER_REVOKED,
    provider_events.RUNNER_TOKEN_ISSUED,
    status_events.LINK_REVOKED,
)

# The finders repeat what these revoked or replaced, but nothing that they granted.
REAPPLIED_KINDS = (
    *CREDENTIAL_KINDS,
    *(kind for group in SECRET_KIND_GROUPS for kind in group),
    account_events.GROUP_UNMAPPED,
    account_events.PERSON_DEACTIVATED,
    account_events.PERSON_ERASED,
    account_events.ROLE_CHANGED,
    account_events.ROLE_GRANT_CHANGED,
    account_events.ROLE_REVOKED,
    account_events.ROLE_SUBSTITUTES_CHANGED,
    approval_events.RULE_RETIRED,
    detection_events.PRE_APPROVAL_ENDED,
    postmortem_events.UNSHARED,
    provider_events.REMOVED,
    provider_events.RUNNER_CHANGED,
    status_events.PAGE_CLOSED,
    status_events.ROUTE_RETIRED,
    status_events.SUBSCRIBER_ERASED,
    webhook_events.DELETED,
    webhook_events.DISABLED,
)

# The kinds below can restrict but can also widen, or depend on other lost data. They are only listed.
ALWAYS_REVIEW_KINDS = (
    account_events.EMAIL_CHANGED,
    account_events.EMAIL_RELEASED,
    account_events.MFA_REQUIREMENT_ENABLED,
    account_events.OVERRIDE_CREATED,
    account_events.ROTATION_SET,
    approval_events.BREAK_GLASS_CONFIGURED,
    approval_events.BREAK_GLASS_DISABLED,
    approval_events.DEFAULT_RULE_ACTIVATED,
    approval_events.DEFAULTS_ADOPTED,
    approval_events.RULE_CHANGED,
    approval_events.RULE_CREATED,
    database_events.EXEMPTION_REVOKED,
    deployment_events.ENVIRONMENT_CREATED,  # a production environment makes the accounts that it uses production
    deployment_events.ENVIRONMENT_RESERVED,
    deployment_events.FREEZE_CREATED,
    deployment_events.FREEZE_SCHEDULED,
    deployment_events.PINNED,
    deployment_events.RELEASES_GATED,  # the gate also forgets which release was rolled back
    incident_events.CLIENTS_CHANGED,
    provider_events.CREDENTIALS_REENCRYPTED,  # the backup's secrets need the key that was being retired
    provider_events.RUNNER_KEYS_REENCRYPTED,
    status_events.LOGO_REMOVED,
    status_events.PAGE_CHANGED,
    status_events.ROUTE_CREATED,  # it can be all that keeps internal text out of a chat channel
)
# Listed only if the backup has their subject.
SUBJECT_REVIEW_KINDS = (
    account_events.CONTACT_CHANGED,
    account_events.EXTERNAL_ID_CHANGED,
    account_events.INVITE_LINK_USED,  # whoever copied the link does not count as a second user
    account_events.OVERRIDE_ENDED,
    account_events.PERSON_DEPROVISIONED,
    account_events.PERSON_JOINED,  # the invitation is open again
    approval_events.BREAK_GLASS_REVIEWED,
    approval_events.DUPLICATE_ACCOUNT_SUSPECTED,
    approval_events.REJECTED,
    approval_events.VOIDED,
    approval_events.VOTE_LAPSED,
    approval_events.VOTE_WITHDRAWN,
    deployment_events.ENVIRONMENT_ARCHIVED,
    deployment_events.ENVIRONMENT_CHANGED,
    deployment_events.LEARNED_PAGE_REMOVED,  # it would be requested again
    deployment_events.MARKED_UNFIT,
    deployment_events.SERVICE_ARCHIVED,
    deployment_events.SERVICE_CHANGED,
    deployment_events.VERDICT_WITHDRAWN,
    deployment_events.VERIFICATION_FAILED,
    deployment_events.VERIFICATION_SUSPENDED,
    detection_events.PRE_APPROVAL_SUSPENDED,
    detection_events.RULE_RETIRED,
    detection_events.TRIGGER_MODE_SET,
    detection_events.WATCH_ENDED,
    drill_events.CANCELLED,
    playbook_events.FILE_DELETED,
    playbook_events.LINKED,
    playbook_events.PUBLISHED,
    playbook_events.RETIRED,
    postmortem_events.SHARED,  # sharing again can leave sections out
    provider_events.CHANGED,
    provider_events.CREDENTIALS_WITHHELD,
    rollback_events.CANCEL_REQUESTED,
    rollback_events.CANCELLED,
    rollback_events.FAILED,
    rollback_events.GROUP_CANCEL_REQUESTED,
    rollback_events.GROUP_CANCELLED,
    rollback_events.GROUP_PAUSE_REQUESTED,
    rollback_events.GROUP_REPLANNED,
    rollback_events.GROUP_SUPERSEDED,
    rollback_events.MADE_WORSE,
    rollback_events.PAUSE_REQUESTED,
    rollback_events.REPLANNED,
    rollback_events.RUN_STARTED,  # its approval could be used again
    rollback_events.SUCCEEDED,
    rollback_events.SUPERSEDED,
    rollback_events.UNDO_REQUESTED,
    status_events.DATA_LOSS_NOTICE_WITHDRAWN,
    status_events.INSTRUCTIONS_WITHDRAWN,
    status_events.MAINTENANCE_CANCELLED,
    status_events.MAINTENANCE_CHANGED,
    status_events.OUTAGE_REVIEWED,
    status_events.OUTAGE_SETTING_CHANGED,
    status_events.UPDATE_CORRECTED,
    webhook_events.CHANGED,
)
# Listed only if the backup has their incident, whose facts decide who approves, who reads it and what is published.
INCIDENT_REVIEW_KINDS = (
    incident_events.CLIENTS_MARKED,
    incident_events.CLOSED,
    incident_events.COMMAND_ASSIGNED,
    incident_events.COMMAND_TAKEN,
    incident_events.COMPONENTS_MARKED,
    incident_events.ENVIRONMENT_ADDED,
    incident_events.ENVIRONMENT_RECOVERED,
    incident_events.ENVIRONMENT_REMOVED,
    incident_events.FACTS_CORRECTED,
    incident_events.IMPACT_CHANGED,
    incident_events.MERGED,
    incident_events.MOVED,
    incident_events.NOTE_CORRECTED,
    incident_events.PRIVACY_ASSESSED,
    incident_events.RESOLVED,
    incident_events.SEVERITY_CHANGED,
    incident_events.SEVERITY_CONFIRMED,
    incident_events.SUSPECTED,
    incident_events.TITLE_CORRECTED,
    status_events.INCIDENT_MARKED_PRIVATE,
)
# Listed only if break-glass is enabled, because a user who loses their last colleague can then self-approve.
COLLEAGUE_REVIEW_KINDS = (account_events.PERSON_REACTIVATED, account_events.ROLE_ASSIGNED)
REVIEWED_KINDS = (*ALWAYS_REVIEW_KINDS, *SUBJECT_REVIEW_KINDS, *INCIDENT_REVIEW_KINDS, *COLLEAGUE_REVIEW_KINDS)

# A later event of these kinds about the same subject can take the change back.
REVERSED_BY: dict[EventKind, tuple[EventKind, ...]] = {
    account_events.GROUP_UNMAPPED: (account_events.GROUP_MAPPED,),
    account_events.MFA_REQUIREMENT_ENABLED: (account_events.MFA_REQUIREMENT_DISABLED,),
    account_events.OVERRIDE_CREATED: (account_events.OVERRIDE_ENDED,),
    account_events.PERSON_DEACTIVATED: (account_events.PERSON_REACTIVATED,),
    account_events.ROLE_REVOKED: (account_events.ROLE_ASSIGNED,),
    deployment_events.ENVIRONMENT_ARCHIVED: (deployment_events.ENVIRONMENT_RESTORED,),
    deployment_events.ENVIRONMENT_RESERVED: (deployment_events.RESERVATION_RELEASED,),
    deployment_events.FREEZE_CREATED: (deployment_events.FREEZE_LIFTED, deployment_events.FREEZE_CANCELLED),
    deployment_events.FREEZE_SCHEDULED: (deployment_events.FREEZE_CANCELLED,),
    deployment_events.PINNED: (deployment_events.UNPINNED,),
    deployment_events.SERVICE_ARCHIVED: (deployment_events.SERVICE_RESTORED,),
    detection_events.PRE_APPROVAL_SUSPENDED: (detection_events.PRE_APPROVAL_RESUMED,),
    playbook_events.FILE_DELETED: (playbook_events.FILE_RESTORED,),
    playbook_events.RETIRED: (playbook_events.REINSTATED,),
    status_events.PAGE_CLOSED: (status_events.PAGE_OPENED,),
    webhook_events.DISABLED: (webhook_events.ENABLED,),
}

SAVED_KINDS = (
    *REAPPLIED_KINDS,
    *REVIEWED_KINDS,
    *(kind for reversals in REVERSED_BY.values() for kind in reversals),
    account_events.RESTORE_REVIEW_REQUIRED,
)
