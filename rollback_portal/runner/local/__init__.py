"""Rollbacks by the administrator of a server, without the portal."""
