"""The rules for allowlisted commands, on a runner and on a worker."""
