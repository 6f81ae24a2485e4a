"""Every generated table. Each module covers one subject and lists its tables in `TABLES`."""

from tests.conventions.tables import api, deprecations, events

GENERATED_TABLES = (
    *api.TABLES,
    *deprecations.TABLES,
    *events.TABLES,
)
