"""The command-line client for a remote portal. Needs only the Python standard library."""
