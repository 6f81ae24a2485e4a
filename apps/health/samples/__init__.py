"""Reads stored samples as totals, series and chart points."""
