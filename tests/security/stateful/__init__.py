"""Stateful tests: one administrator performs random write operations, and must neither start nor silently block a run.

CONTRIBUTING.md, section "Test the two-person rule", describes the method.
"""
