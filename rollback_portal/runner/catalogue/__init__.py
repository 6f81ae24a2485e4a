"""What the MySQL and SQLite readers share to describe a schema in the terms of the Postgres catalogue query."""
