"""The picker registry and search endpoint. The picker classes and form fields are in `apps.core.pickers`."""
