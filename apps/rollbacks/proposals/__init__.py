"""Proposes a rollback, and declares its incident if there is none."""
