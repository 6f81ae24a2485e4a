"""REST operations for imported documents."""

from apps.runbook_import.api import drafts  # adds its operation to the playbooks' router
