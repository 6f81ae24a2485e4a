"""Visual tests of components, pages and the live view, in a real browser where needed."""
