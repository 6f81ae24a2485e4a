"""Permission codes that a role can grant, each a permission on the organisation, with their labels."""

SEE = "see"
SEE_INTERNAL = "see_internal"
DECLARE = "declare"
PROPOSE = "propose"
APPROVE = "approve"
APPROVE_RESTORES = "approve_restores"
APPROVE_DESTRUCTION = "approve_destruction"
OPERATE = "operate"
QUERY_DATABASES = "ask_databases"
FREEZE = "freeze"
COMMUNICATE = "communicate"
CHECK_OFF_ITEMS = "tick"
EDIT_PLAYBOOKS = "edit_playbooks"
PUBLISH_PLAYBOOKS = "publish_playbooks"
REGISTER_DEPLOYMENTS = "register_deployments"
ADMINISTER = "administer"

PERMISSION_LABELS: dict[str, str] = {
    SEE: "view incidents and their status updates",
    SEE_INTERNAL: "view services and rollbacks, and read internal notes",
    DECLARE: "declare and resolve incidents",
    PROPOSE: "propose a rollback",
    APPROVE: "approve or reject",
    APPROVE_RESTORES: "approve a restore in production",
    APPROVE_DESTRUCTION: "approve a forced reset or a flush in production",
    OPERATE: "pause, resume or cancel a rollback, or manage its steps",
    QUERY_DATABASES: "manually query databases and other connections",
    FREEZE: "set or lift freezes",
    COMMUNICATE: "send updates",
    CHECK_OFF_ITEMS: "complete checklist items",
    EDIT_PLAYBOOKS: "edit playbooks",
    PUBLISH_PLAYBOOKS: "publish playbooks",
    REGISTER_DEPLOYMENTS: "register deployments",
    ADMINISTER: "manage users, services and connections",
}
# The names of Django's `Permission` rows, which are stored and never displayed.
STORED_PERMISSION_NAMES = PERMISSION_LABELS | {
    SEE: "view services, incidents and rollbacks",
    SEE_INTERNAL: "read internal notes",
}

ALL_PERMISSIONS: frozenset[str] = frozenset(PERMISSION_LABELS)
APPROVAL_PERMISSIONS = frozenset({APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION})  # also listed in SQL

# Permissions that can be granted for a single service or environment instead of the whole organisation.
SCOPED_PERMISSIONS: frozenset[str] = frozenset(
    {
        SEE, SEE_INTERNAL, DECLARE, PROPOSE, APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION, OPERATE, FREEZE,
        REGISTER_DEPLOYMENTS,
    }
)  # fmt: skip
