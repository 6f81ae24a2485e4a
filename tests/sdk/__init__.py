"""The adapter SDK."""
