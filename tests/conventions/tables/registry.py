"""Every generated table. Each module covers one subject and lists its tables in `TABLES`."""

from tests.conventions.tables import (
    api,
    commands,
    deprecations,
    events,
    metrics,
    playbooks,
    recognised_commands,
    settings,
)

GENERATED_TABLES = (
    *api.TABLES,
    *commands.TABLES,
    *deprecations.TABLES,
    *events.TABLES,
    *metrics.TABLES,
    *playbooks.TABLES,
    *recognised_commands.TABLES,
    *settings.TABLES,
)
