"""What every request passes through: the ASGI handler, size limits and error pages."""
