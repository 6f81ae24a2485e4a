"""Audit event kinds for organisations, people, roles and tokens."""

from apps.timeline.event_kinds import register_event_kind

ORGANISATION_CREATED = register_event_kind("organisation.created", "{actor} created the organisation {name}.")
PERSON_ADDED = register_event_kind("person.added", "{actor} added {name} ({email}).")
PERSON_JOINED = register_event_kind("person.joined", "{name} accepted the invitation and belongs here from now on.")
INVITATION_DECLINED = register_event_kind("invitation.declined", "{name} declined the invitation.")
INVITATION_REVOKED = register_event_kind("invitation.taken_back", "{actor} took back the invitation of {name}.")
PERSON_RENAMED = register_event_kind("person.renamed", "{before} is now called {name}.")
PERSON_DEACTIVATED = register_event_kind("person.deactivated", "{actor} deactivated {name}: sessions and tokens ended.")
PERSON_REACTIVATED = register_event_kind("person.reactivated", "{actor} let {name} in again.")
PERSON_ERASED = register_event_kind(
    "person.erased", "{actor} erased a person, from now on {name}. Entries of the audit log that named them: {changed}."
)
MARKED_NOT_DUPLICATE = register_event_kind(
    "person.told_apart", "{actor} said that {name} ({email}) and {other} ({other_email}) are two people."
)
ROLE_ASSIGNED = register_event_kind("role.given", "{actor} gave {name} the role {role}.")
ROLE_REVOKED = register_event_kind("role.taken", "{actor} took the role {role} from {name}.")
ROLE_CREATED = register_event_kind("role.created", "{actor} made the role {name}. It may: {deeds}.")
ROLE_CHANGED = register_event_kind("role.changed", "{actor} changed the role {name}. It may now: {deeds}.")
ROLE_GRANT_CHANGED = register_event_kind("role.granted", "{actor} set what {name} may in {place}: {deeds}.")
ROLE_SUBSTITUTES_CHANGED = register_event_kind(
    "role.substituted", "{actor} named who stands in for {name}, in this order: {people}."
)
CONTACT_CHANGED = register_event_kind("person.contact_changed", "{actor} changed how {name} is reached.")
WORKING_DAYS_SET = register_event_kind(
    "organisation.working_days_changed",
    "{actor} set the working days: {says}; {closed} more free, {worked} worked all the same.",
)
ROTATION_SET = register_event_kind("rotation.changed", "{actor} set who is on call as {duty}: {says}")
OVERRIDE_CREATED = register_event_kind("cover.made", "{name} is on call as {duty} from {since} until {until}{because}")
OVERRIDE_ENDED = register_event_kind("cover.ended", "{actor} ended that {name} is on call as {duty} out of turn.")
GROUP_MAPPED = register_event_kind(
    "group.mapped", "{actor} gave the role {role} to the group {group} of the sign-in service."
)
GROUP_UNMAPPED = register_event_kind(
    "group.unmapped", "{actor} took the role {role} from the group {group} of the sign-in service."
)
GROUP_SYNC_SKIPPED = register_event_kind(
    "group.not_followed", "{name} keeps the role {role} against their groups: {reason}"
)
GROUP_CLAIM_OVERAGE = register_event_kind(
    "group.not_told", "The sign-in service did not list the groups of {name}, there are too many: their roles stay."
)
SSO_ACCOUNT_LINKED = register_event_kind("person.sign_in_tied", "{name} signs in by {service} from now on.")
SIGNED_IN = register_event_kind("person.signed_in", "{actor} signed in by {ways}, with {browser} from {place}.")
SIGNED_OUT = register_event_kind("person.signed_out", "{actor} signed out.")
SIGNED_OUT_BY_SSO = register_event_kind(
    "person.signed_out_by_service", "{actor} was signed out here, because {service} did so."
)
SESSIONS_ENDED = register_event_kind("person.sessions_ended", "{actor} signed out in {count} other places.")
SIGN_IN_FAILED = register_event_kind(
    "person.sign_in_failed", "{tries} to sign in as {name} failed: {reasons}. From {places}."
)
FILE_DOWNLOADED = register_event_kind("file.taken", "{actor} took the file {name}.")
PASSWORD_CHANGED = register_event_kind("person.password_changed", "{actor} chose a new password. {ended} ended.")
FACTOR_ADDED = register_event_kind("person.factor_added", "{actor} set up {factor} for signing in.")
FACTOR_REMOVED = register_event_kind("person.factor_removed", "{actor} removed {factor}.")
RECOVERY_CODES_REGENERATED = register_event_kind("person.codes_renewed", "{actor} made new recovery codes.")
MFA_RESET = register_event_kind("person.factors_forgotten", "{actor} removed every second factor of {name}.")
TOKEN_CREATED = register_event_kind("token.created", "{actor} created the token {name} for {owner}, with: {scopes}.")
TOKEN_REVOKED = register_event_kind("token.revoked", "{actor} revoked the token {name} of {owner}.")
ACCESS_REVIEWED = register_event_kind(
    "access.reviewed", "{actor} confirmed who has access, for {quarter}: {people} people."
)
MFA_REQUIREMENT_ENABLED = register_event_kind(
    "second_factor.demanded", "{actor} requires a second factor of everybody who administers or approves."
)
MFA_REQUIREMENT_DISABLED = register_event_kind("second_factor.released", "{actor} no longer demands a second factor.")
ACTION_DENIED = register_event_kind("deed.refused", "{actor} was refused: {reason}")
