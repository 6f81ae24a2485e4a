"""Finds the databases of a Compose project, and reads their catalogues once the administrator has allowed it."""
