"""Coordinated rollbacks: their proposals, operations, coordinator and pages."""
