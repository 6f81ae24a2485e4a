"""Reads the catalogue of a MySQL or MariaDB database."""
