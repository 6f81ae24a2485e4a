from apps.people.roles.staffing import RoleRequirement, find_unused_roles, register_role_requirements
from apps.people.roles.widgets import RoleCheckboxes, RoleSelect
