"""Bulk import of people and schedules."""
