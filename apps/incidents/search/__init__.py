"""Text search for incidents. See docs/architecture/search.md."""
