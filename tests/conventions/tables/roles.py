"""The table of standard roles."""

from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.accounts.standard_roles import INTERNAL_PERMISSIONS, STANDARD_ROLES, StandardRole
from tests.conventions.tables.markdown import GeneratedTable, format_table


def describe_permissions(role: StandardRole) -> str:
    has_basic_permissions = role.permissions >= INTERNAL_PERMISSIONS
    permissions = role.permissions - INTERNAL_PERMISSIONS if has_basic_permissions else role.permissions
    labels = [label for permission, label in PERMISSION_LABELS.items() if permission in permissions]
    return "; ".join(["Basic", *labels] if has_basic_permissions else labels)


def build_roles_table() -> str:
    rows = [(role.name, f"`{role.slug}`", describe_permissions(role)) for role in STANDARD_ROLES]
    return format_table(("Role", "Slug", "Permissions"), rows)


TABLES = (GeneratedTable("docs/reference/roles.md", "standard-roles", build_roles_table),)
