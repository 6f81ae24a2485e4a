"""Generates the reference tables from the code. Run `python -m tests.conventions.tables` to update them."""
