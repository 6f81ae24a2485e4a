"""The SQLite reader, tested against real SQLite."""
