"""Turns an upload into clean lines and Markdown blocks."""
