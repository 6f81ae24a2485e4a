"""The server's processes, their output, privileges, locks and the state directory."""
