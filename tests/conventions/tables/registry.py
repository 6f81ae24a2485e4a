"""Every generated table. Each module covers one subject and lists its tables in `TABLES`."""

from tests.conventions.tables import (
    api,
    commands,
    events,
    metrics,
    playbooks,
    providers,
    recognised_commands,
    roles,
    sdk,
    settings,
    stored_names,
)

GENERATED_TABLES = (
    *api.TABLES,
    *commands.TABLES,
    *events.TABLES,
    *metrics.TABLES,
    *playbooks.TABLES,
    *providers.TABLES,
    *recognised_commands.TABLES,
    *roles.TABLES,
    *sdk.TABLES,
    *settings.TABLES,
    *stored_names.TABLES,
)
