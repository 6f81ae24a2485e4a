"""The roles that a connection can fill for an environment, as referenced by playbooks."""

ROLES = {
    "hosting": "Hosting",
    "flags": "Feature flags",
    "cache": "Cache",
    "chat": "Chat",
    "paging": "Paging",
    "database": "Database",
    "data": "Data, to count and read",
    "code": "Code",
    "tracker": "Tracker",
    "mail": "Mail",
    "phone": "Calls and texts",
    "status": "Status page",
    "errors": "Errors",
    "metrics": "Metrics",
    "backend": "Backend functions",
    "media": "Media",
    "payments": "Payments",
    "identity": "Users and sign-in",
}
READ_ONLY_ROLES = frozenset({"data"})
NOTIFICATION_ROLES = frozenset(
    {"chat", "paging", "mail", "phone", "status", "tracker"}
)  # these never change a running system
