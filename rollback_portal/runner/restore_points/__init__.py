"""Dumps of one Postgres database from before each deployment, and their restore together with a release."""
