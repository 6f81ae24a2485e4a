"""The pages of coordinated rollbacks."""
