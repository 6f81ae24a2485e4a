"""Bulk import: parses a file or pasted cells into rows, which an `Importer` then validates and saves.

Each importer is declared next to the objects it creates, such as PEOPLE_IMPORTER in `people/people_import.py`. Parsing,
the preview, the page and the API response are shared and live here.
"""
