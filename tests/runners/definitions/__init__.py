"""Tests of what a Compose rollback does about the rest of a service's definition."""
