"""The audit log's page and API. They are above the timeline app because they need permissions."""

from apps.people.audit_log.permissions import may_read_audit_log
