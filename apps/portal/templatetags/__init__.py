"""Template tags. Presentation only: nothing here queries the database."""
