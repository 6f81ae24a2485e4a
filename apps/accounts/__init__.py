"""The models of organisations, people and roles, and the rules for access. Their pages are in `apps.people`."""
