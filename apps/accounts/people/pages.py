"""Template contexts for the people and profile pages."""

from __future__ import annotations

from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts import membership, sessions
from apps.accounts.access_review import confirmation
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import Membership, Person, Role, Token
from apps.accounts.on_call.schedule import list_on_call
from apps.accounts.people import duplicate_accounts, erasure
from apps.accounts.people.invitations import needs_verification
from apps.accounts.permission_codes import ADMINISTER, PERMISSION_LABELS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.roles import pages as role_pages
from apps.accounts.sign_in import mfa
from apps.core.list_pages import ListPage, search_list, search_queryset


def build_people_context(request: Request) -> dict[str, object]:
    """Return the people page's context: roles with their members, people without a role, and former members.

    During a search, the role sections are omitted and `search_results` holds the matches.
    """
    viewer = request.person
    all_people = Person.objects.filter(organisation=viewer.organisation, erased_at=None).order_by("name", "pk")
    search_results = _search_people(request, all_people.prefetch_related("roles").distinct(), page_param="page")
    context = {
        "search_results": search_results,
        "on_call": list_on_call(viewer.organisation_id),
        "may_administer": may(viewer, ADMINISTER),
        "review_status": confirmation.get_review_status(viewer.organisation) if may(viewer, ADMINISTER) else None,
    }
    if search_results.query:
        return context
    return {**context, **_build_role_sections(request, all_people)}


def _build_role_sections(request: Request, all_people: QuerySet[Person]) -> dict[str, object]:
    """Return the sections of the people page, each paginated through its own query parameter.

    Active roles have or need members, vacant roles are unused, and gaps are warnings about understaffed roles.
    """
    overview = role_pages.build_overview(request.person)
    without_role = all_people.filter(active=True, role_assignments=None)
    invited = all_people.filter(membership=Membership.INVITED).prefetch_related("roles")
    former_members = all_people.filter(active=False).exclude(membership=Membership.INVITED)
    return {
        "active_roles": search_list(request, overview.held, singular="role", plural="roles", page_param="roles_page"),
        "gaps": search_list(request, overview.gaps, singular="gap", plural="gaps", page_param="gaps_page"),
        "vacant_roles": overview.vacant,
        "duplicate_pairs": search_list(
            request,
            duplicate_accounts.list_active_pairs(request.person.organisation_id),
            singular="pair",
            plural="pairs",
            page_param="pairs_page",
        ),
        "without_role": _search_people(request, without_role, page_param="without_page"),
        "invited": _search_people(request, invited, page_param="invited_page"),
        "deactivated": _search_people(request, former_members, page_param="gone_page"),
    }


def _search_people(request: Request, queryset: QuerySet[Person], page_param: str) -> ListPage:
    return search_queryset(
        request,
        queryset,
        search_fields=("name", "email", "roles__name"),
        singular="user",
        plural="users",
        page_param=page_param,
    )


def build_person_context(person: Person, viewer: Person) -> dict[str, object]:
    """Return the context of a person's page, with the roles they hold and those they could be assigned."""
    roles = Role.objects.filter(organisation_id=person.organisation_id).order_by("name")
    held_role_ids = {role.pk for role in person.roles.all()}
    assigned_roles = [role for role in roles if role.pk in held_role_ids]
    permissions = {permission for role in assigned_roles for permission in role.permission_codes}
    may_administer = may(viewer, ADMINISTER)
    has_accepted = person.membership == Membership.ACCEPTED  # account details are hidden until they accept the invite
    return {
        "member": person,
        "assigned_roles": assigned_roles,
        "available_roles": [role for role in roles if role.pk not in held_role_ids],
        "permission_labels": sorted({PERMISSION_LABELS[permission] for permission in permissions}),
        "is_active_or_invited": person.active or person.is_invited,
        "has_accepted": has_accepted,
        # Someone who joined through a link that an administrator copied has yet to prove that the email is theirs.
        "copied_link_warning": membership.describe_copied_link(person) if needs_verification(person) else "",
        "needs_verification": needs_verification(person),
        "has_password": person.has_password,
        "factors": mfa.list_factors(person.user) if person.user and has_accepted else [],
        "may_see_phone": may(viewer, SEE_INTERNAL),
        "may_change_contact": viewer.pk == person.pk or bool(may_administer),
        "may_administer": may_administer,
        "erasure_denial_reason": erasure.get_denial_reason(person, by=viewer) if may_administer else "",
        "pending_changes": list_pending_changes(person),
        "tokens": _list_active_tokens(person) if may_administer else [],
    }


def build_profile_context(viewer: Person) -> dict[str, object]:
    """Return the viewer's roles, tokens, MFA factors and sessions, latest first."""
    assert viewer.user is not None  # the viewer is signed in
    factors = mfa.list_factors(viewer.user)
    return {
        "factors": factors,
        "has_app": any(not factor.is_passkey for factor in factors),
        "unused_code_count": mfa.count_unused_codes(viewer.user),
        "sessions": sessions.list_active(viewer.user),
        "roles": list(viewer.roles.order_by("name")),
        "tokens": list(Token.objects.filter(person=viewer).order_by("-created_at")),
    }


def _list_active_tokens(person: Person) -> list[Token]:
    active_tokens = person.tokens.filter(revoked_at=None).exclude(expires_at__lte=timezone.now())
    return list(active_tokens.order_by("-created_at"))
