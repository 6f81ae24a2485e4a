"""Models for runs and coordinated rollbacks, and the types of their stored JSON."""
