"""Imports and exports deployments as CSV."""
