"""Models for incidents and their search index."""
