"""The audit log's page and API. They are above the timeline app because they need permissions."""
