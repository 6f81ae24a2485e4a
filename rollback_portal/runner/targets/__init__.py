"""What a job can act on. `base` has the interface; the Compose target has its own package."""
