"""Who may do and see what."""

from apps.accounts.permissions.actors import SCIM, Actor, Principal, ServiceAccount
from apps.accounts.permissions.checks import (
    ORGANISATION_LABEL,
    OrganisationOwned,
    PermissionTarget,
    RolePermissions,
    clear_permission_cache,
    get_people_with_permissions,
    get_permissions,
    get_scopes_with_permission,
    has_permission,
    list_roles_with_permission,
    load_roles,
    may,
    may_in_any_scope,
    role_has_permission,
)
from apps.accounts.permissions.scopes import (
    ENVIRONMENT_LABEL,
    ORGANISATION_SCOPE,
    SERVICE_LABEL,
    Scope,
    get_model_label,
    get_scope,
)
from apps.accounts.permissions.visibility import (
    FULL_VISIBILITY,
    NO_VISIBILITY,
    ScopedText,
    Visibility,
    can_see,
    filter_by_visibility,
    filter_visible_to,
    get_internal_visibility,
    get_visibility,
    parse_visibility_key,
)
