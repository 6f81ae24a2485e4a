"""Reads runner.toml."""
