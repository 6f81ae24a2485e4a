"""Concurrent editing of JSON-like documents: three-way merge, authorship, and the forms that use them."""
