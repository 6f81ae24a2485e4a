"""Checks a hosting or feature flag adapter against a real test project, through a saved connection."""
