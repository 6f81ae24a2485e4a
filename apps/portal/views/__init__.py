"""Endpoints that belong to no feature: inbound webhooks, downloads and the component gallery."""
