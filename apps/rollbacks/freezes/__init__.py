"""How freezes affect runs: which runs they block, and which deployments are exempt."""
