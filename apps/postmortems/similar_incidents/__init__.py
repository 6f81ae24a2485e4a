"""Similar past incidents, with what is recorded about how each one ended."""
