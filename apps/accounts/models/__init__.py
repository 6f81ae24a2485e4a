"""Organisations, people, roles, on-call rotations and API tokens."""

from apps.accounts.models.on_call import Duty, OnCallOverride, Rotation, RotationMember
from apps.accounts.models.organisations import Holiday, Organisation, get_organisation_time_zone
from apps.accounts.models.people import FailedSignIn, Membership, Person, SetUpLink, User
from apps.accounts.models.roles import AccessReview, Grant, GroupMapping, Role, RoleAssignment, Substitute
from apps.accounts.models.scim import ScimChange, ScimDirectory, ScimGroup, ScimGroupMember, ScimUser
from apps.accounts.models.tokens import IdempotentResponse, Token
