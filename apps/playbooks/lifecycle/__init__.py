"""Drafts, reviews, publishes and retires playbooks."""
