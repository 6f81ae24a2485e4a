"""What the portal and runners both know about Postgres catalogues and migration tools."""
