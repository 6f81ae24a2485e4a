"""The commands in bin/, one module each, and their helpers."""
