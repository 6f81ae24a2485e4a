"""The Docker Compose target: its releases, configuration and rollback."""
