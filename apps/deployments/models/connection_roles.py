"""The roles that a connection can fill for an environment, as referenced by playbooks."""

ROLES = {
    "hosting": "Hosting",
    "flags": "Feature flags",
    "cache": "Cache",
    "chat": "Chat",
    "paging": "Paging",
    "database": "Database",
    "data": "Data (read-only)",
    "code": "Code",
    "tracker": "Tracker",
    "mail": "Email",
    "phone": "Voice and SMS",
    "status": "Status page",
    "errors": "Error tracking",
    "metrics": "Metrics",
    "backend": "Backend functions",
    "media": "Media",
    "payments": "Payments",
    "identity": "Identity",
}
READ_ONLY_ROLES = frozenset({"data"})
# These roles never change a running system.
NOTIFICATION_ROLES = frozenset({"chat", "paging", "mail", "phone", "status", "tracker"})
