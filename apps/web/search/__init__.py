"""Global search: the search page, the command palette and the API. Each app registers its own sources."""
