"""The names that version 0.1.0 offered to provider plugins, and their successors. Never remove an entry."""

# Old module: new module.
MODULES = {
    "apps.providers.kinds": "rollback_portal.sdk.shared",
    "apps.providers.base": "rollback_portal.sdk.contract",
    "apps.providers.calling": "rollback_portal.sdk.api_client",
    "apps.providers.http": "rollback_portal.sdk.http_client",
    "apps.providers.endings": "rollback_portal.sdk.outcomes",
    "apps.providers.hooks": "rollback_portal.sdk.webhook_signatures",
    "apps.providers.backups": "rollback_portal.sdk.capabilities.backups",
    "apps.providers.listening": "rollback_portal.sdk.capabilities.inbound_events",
    "apps.providers.kinds.action_kind": "rollback_portal.sdk.shared.action_handler",
    "apps.providers.kinds.code_hosts": "rollback_portal.sdk.shared.code_hosts",
    "apps.providers.kinds.database_restores": "rollback_portal.sdk.shared.database_restores",
    "apps.providers.kinds.mails": "rollback_portal.sdk.shared.emails",
    "apps.providers.kinds.migration_tables": "rollback_portal.sdk.shared.migration_tables",
    "apps.providers.kinds.phone_numbers": "rollback_portal.sdk.shared.phone_numbers",
    "apps.providers.kinds.quiet_words": "rollback_portal.sdk.shared.escape_mentions",
    "apps.providers.kinds.reachable_places": "rollback_portal.sdk.capabilities.discovery",
    "apps.providers.kinds.status_pages": "rollback_portal.sdk.shared.status_pages",
    "apps.providers.kinds.trackers": "rollback_portal.sdk.shared.trackers",
}

# Old module: old name to new name.
NAMES: dict[str, dict[str, str]] = {}

# Current class: old member to new member. Members that a plugin overrides were not renamed.
MEMBERS: dict[str, dict[str, str]] = {}

# Current function, constructor or method: old keyword to new keyword.
KEYWORDS: dict[str, dict[str, str]] = {}
