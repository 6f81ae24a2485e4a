"""Pages for automatic rollbacks, alerts and failed releases."""
