"""REST API for monitors, pre-approvals and alerts."""
