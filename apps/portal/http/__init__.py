"""What every request passes through: the ASGI handler, size limits, deprecated URLs and error pages."""
