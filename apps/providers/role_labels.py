"""The names of the roles that providers fill. Models import this, so it must not load the adapters."""

ROLE_LABELS = {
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
    "registry": "Container images",
}
