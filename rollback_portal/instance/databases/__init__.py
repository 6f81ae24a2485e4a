"""An instance's data stores: embedded Postgres and Valkey, or external servers."""
