"""Reads the catalogue of a SQLite file."""
