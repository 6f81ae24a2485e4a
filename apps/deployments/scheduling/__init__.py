"""The scheduled use of an environment: reservations, release windows and maintenance."""
