"""Reads a release's failed verification, and lets a user roll that release back."""
