"""Rollback targets: which earlier deployments are eligible and still available."""
