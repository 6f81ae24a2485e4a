"""Prepares and maintains the portal's database: schema, grants, functions and retention."""
