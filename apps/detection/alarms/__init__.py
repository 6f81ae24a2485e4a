"""Turns a signal from any source into an incident, and records whether it was real."""
