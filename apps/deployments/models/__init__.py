"""Models for services, environments, releases, deployments and freezes, and the values that they store."""
