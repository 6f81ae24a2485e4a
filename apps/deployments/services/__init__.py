"""Creates, changes, finds and archives services and their environments."""
