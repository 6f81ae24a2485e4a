"""Which releases caused an incident, or may have."""
