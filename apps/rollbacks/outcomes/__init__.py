"""What a run changed: its effects, lost data and commits."""
