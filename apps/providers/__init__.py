"""Connections to providers, and runners. The adapters are in `rollback_portal.adapters`."""
