"""Helpers for the post-mortem tests."""
