"""Receives alerts from monitoring tools, stores them, and applies them to incidents."""
