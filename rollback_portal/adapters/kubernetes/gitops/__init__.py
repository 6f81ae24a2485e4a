"""Argo CD and Flux: suspend them for a rollback, and hand control back afterwards."""
