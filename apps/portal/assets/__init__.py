"""Serves stylesheets, scripts and templates."""
