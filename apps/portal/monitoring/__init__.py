"""The portal's own health: `/readyz`, `/metrics`, `doctor`, logs and the worker's watchdog."""
