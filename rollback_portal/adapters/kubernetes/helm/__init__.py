"""Helm releases: their records, their objects, and rolling them back."""
