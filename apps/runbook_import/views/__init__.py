"""The pages for importing a document."""
