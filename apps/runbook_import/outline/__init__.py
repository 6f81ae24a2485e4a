"""Finds a document's sections, their roles and the procedures that they form."""
