"""Concurrent editing: `EditForm` merges plain forms by field, and `MergingForm` merges JSON-like documents."""
