"""Pickers: autocomplete fields for finding one person, environment or release among hundreds."""
