"""Coordinated rollbacks: their model, events, status, proposals, operations, coordinator and pages."""
