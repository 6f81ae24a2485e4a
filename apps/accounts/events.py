"""Audit event kinds for organisations, people, roles and tokens."""

from collections.abc import Sequence
from dataclasses import dataclass

from apps.timeline.event_kinds import EventDetails, register_event_kind

ORGANISATION_CREATED = register_event_kind("organisation.created", "{actor} created the organisation {name}.")
TIME_ZONE_CHANGED = register_event_kind(
    "organisation.time_zone_changed", "{actor} changed the organisation's time zone from {previous} to {time_zone}."
)
PERSON_ADDED = register_event_kind("person.added", "{actor} added {name} ({email}).")
PERSON_JOINED = register_event_kind("person.joined", "{name} accepted the invitation and joined the organisation.")
INVITATION_DECLINED = register_event_kind("invitation.declined", "{name} declined the invitation.")
INVITATION_REVOKED = register_event_kind("invitation.taken_back", "{actor} revoked the invitation for {name}.")
INVITE_LINK_APPROVED = register_event_kind(
    "invite_link.approved", "{actor} received approval to copy the invite link for {name}."
)
INVITE_LINK_COPIED = register_event_kind("invite_link.copied", "{actor} copied the invite link for {name} ({email}).")
INVITE_LINK_USED = register_event_kind(
    "invite_link.used", "{name} set up their account with the invite link that {copied_by} copied."
)
ACCOUNT_RECLAIMED = register_event_kind(
    "account.reclaimed", "{actor} verified their email address. The account's earlier credentials were revoked."
)
PERSON_RENAMED = register_event_kind("person.renamed", "{before} changed their name to {name}.")
EMAIL_CHANGED = register_event_kind(
    "person.email_changed", "{actor} changed the email address for {name} from {before} to {email}."
)
EMAIL_RELEASED = register_event_kind(
    "person.email_released", "{actor} released the email address {email} from {name}, for use by another user."
)
EXTERNAL_ID_CHANGED = register_event_kind("person.external_id_changed", "{actor} changed the external ID for {name}.")
PERSON_DEACTIVATED = register_event_kind(
    "person.deactivated", "{actor} deactivated {name} and revoked their sessions and tokens."
)
PERSON_DEPROVISIONED = register_event_kind(
    "person.deprovisioned", "{actor} deleted {name} and removed their group roles."
)
DEACTIVATION_FAILED = register_event_kind(
    "person.deactivation_failed",
    "{actor} could not deactivate {name}, the only administrator, who still has access. "
    "Ask them or the portal operator to add another administrator.",
)
PERSON_REACTIVATED = register_event_kind("person.reactivated", "{actor} reactivated {name}.")
PERSON_ERASED = register_event_kind(
    "person.erased",
    "{actor} erased a user's personal data. The user now appears as {name}. Audit log entries redacted: {changed}.",
)
MARKED_NOT_DUPLICATE = register_event_kind(
    "person.told_apart", "{actor} confirmed that {name} ({email}) and {other} ({other_email}) are different people."
)
ROLE_ASSIGNED = register_event_kind("role.given", "{actor} assigned the {role} role to {name}.")
ROLE_REVOKED = register_event_kind("role.taken", "{actor} removed the {role} role from {name}.")
ROLE_CREATED = register_event_kind("role.created", "{actor} created the {name} role. Permissions: {deeds}.")
ROLE_CHANGED = register_event_kind("role.changed", "{actor} updated the {name} role. Permissions: {deeds}.")
ROLE_GRANT_CHANGED = register_event_kind(
    "role.granted", "{actor} set the permissions of the {name} role in {place}: {deeds}."
)
ROLE_SUBSTITUTES_CHANGED = register_event_kind(
    "role.substituted", "{actor} set the backup approvers for {name}, by priority: {people}."
)
CONTACT_CHANGED = register_event_kind("person.contact_changed", "{actor} updated the contact details for {name}.")
WORKING_DAYS_SET = register_event_kind(
    "organisation.working_days_changed",
    "{actor} set the working days: {says}. Days off: {closed}. Extra working days: {worked}.",
)
ROTATION_SET = register_event_kind("rotation.changed", "{actor} updated the {duty} on-call schedule: {says}")
OVERRIDE_CREATED = register_event_kind("cover.made", "{name} is on call as {duty} from {since} until {until}{because}")
OVERRIDE_ENDED = register_event_kind("cover.ended", "{actor} ended the {duty} on-call override for {name}.")
GROUP_MAPPED = register_event_kind("group.mapped", "{actor} mapped the SSO group {group} to the {role} role.")
GROUP_UNMAPPED = register_event_kind(
    "group.unmapped", "{actor} removed the mapping from the SSO group {group} to the {role} role."
)
GROUP_SYNC_SKIPPED = register_event_kind(
    "group.not_followed", "SSO group sync could not remove the {role} role from {name}: {reason}"
)
GROUP_CLAIM_OVERAGE = register_event_kind(
    "group.not_told",
    "The identity provider omitted the groups for {name} because there are too many. Their roles were not changed.",
)
SSO_ACCOUNT_LINKED = register_event_kind("person.sign_in_tied", "{name} linked their {service} account for sign-in.")
SIGNED_IN = register_event_kind("person.signed_in", "{actor} signed in with {ways} from {place} ({browser}).")
SIGNED_OUT = register_event_kind("person.signed_out", "{actor} signed out.")
SIGNED_OUT_BY_SSO = register_event_kind("person.signed_out_by_service", "{actor} was signed out by {service}.")
SESSIONS_ENDED = register_event_kind("person.sessions_ended", "{actor} signed out of their other sessions ({count}).")
SIGN_IN_FAILED = register_event_kind(
    "person.sign_in_failed", "{tries} to sign in as {name} failed: {reasons}. Source: {places}."
)
FILE_DOWNLOADED = register_event_kind("file.taken", "{actor} downloaded {name}.")
PASSWORD_CHANGED = register_event_kind(
    "person.password_changed", "{actor} changed their password. {ended} were revoked."
)
FACTOR_ADDED = register_event_kind("person.factor_added", "{actor} added {factor} for two-factor authentication.")
FACTOR_REMOVED = register_event_kind("person.factor_removed", "{actor} removed {factor}.")
RECOVERY_CODES_REGENERATED = register_event_kind("person.codes_renewed", "{actor} generated new recovery codes.")
MFA_RESET = register_event_kind("person.factors_forgotten", "{actor} reset two-factor authentication for {name}.")
TOKEN_CREATED = register_event_kind(
    "token.created", "{actor} created the token {name} for {owner}. Scopes: {scopes}.", sends_signal=False
)
TOKEN_REVOKED = register_event_kind("token.revoked", "{actor} revoked the token {name} owned by {owner}.")
ACCESS_REVIEWED = register_event_kind(
    "access.reviewed", "{actor} confirmed the access review for {quarter}. Users reviewed: {people}."
)
MFA_REQUIREMENT_ENABLED = register_event_kind(
    "second_factor.demanded", "{actor} made two-factor authentication mandatory for administrators and approvers."
)
MFA_REQUIREMENT_DISABLED = register_event_kind(
    "second_factor.released", "{actor} turned off the two-factor authentication requirement."
)
REVOCATION_REAPPLIED = register_event_kind("restore.revocation_reapplied", "Reapplied after a restore: {summary}")
REVOCATION_SKIPPED = register_event_kind("restore.revocation_skipped", "Skipped by a restore: {summary}")
RESTORE_CHANGES_SKIPPED = register_event_kind(
    "restore.changes_skipped", "The operator restored a backup and skipped the changes made since {since}."
)
RESTORE_REVIEW_REQUIRED = register_event_kind("restore.review_required", "Review after a restore: {summary}")
ACTION_DENIED = register_event_kind("deed.refused", "Permission denied for {actor}: {reason}")


@dataclass(frozen=True)
class RestoreReviewDetails(EventDetails):
    """`event_id` identifies the event that the restore lost, if the item is about one."""

    summary: str
    event_id: str | None = None


@dataclass(frozen=True)
class RoleAssignedDetails(EventDetails):
    """`announced_assignment` is the assignment's ID, if its holder is to be notified."""

    announced_assignment: str | None = None


@dataclass(frozen=True)
class SubstitutesChangedDetails(EventDetails):
    added_ids: Sequence[str] = ()
