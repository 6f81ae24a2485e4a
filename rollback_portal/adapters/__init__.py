"""The built-in adapters: one package per provider, named after its slug. They are discovered, not registered."""

import pkgutil

# The order of listings and of the playbook catalogue. Adapters that are not named here follow alphabetically.
DISPLAY_ORDER = (
    "vercel", "launchdarkly", "upstash", "slack", "pagerduty", "http", "sql", "command", "convex", "stripe", "sentry",
    "prometheus", "posthog", "resend", "alertmanager", "grafana", "datadog", "neon", "statuspage", "github", "cachet",
    "supabase", "clerk", "mux", "lighthouse", "kubernetes", "linear", "gitlab", "jira", "teams", "mail", "twilio",
    "webhook", "pagerduty_events", "compose", "script",
)  # fmt: skip


def discover_slugs() -> list[str]:
    """Return the slug of every adapter package, without importing any of them."""
    slugs = {module.name for module in pkgutil.iter_modules(__path__) if module.ispkg}
    return [slug for slug in DISPLAY_ORDER if slug in slugs] + sorted(slugs.difference(DISPLAY_ORDER))
