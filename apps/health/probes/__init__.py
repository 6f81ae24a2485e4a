"""Requests to public URLs, and what each response counts as."""
