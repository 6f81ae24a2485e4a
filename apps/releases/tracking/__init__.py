"""Release tracking: which deployments exist, and which one is live."""
