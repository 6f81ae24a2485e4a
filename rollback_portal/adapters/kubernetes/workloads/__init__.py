"""A single workload: its revisions, its rollout, and the actions on it."""
