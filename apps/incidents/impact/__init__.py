"""What an incident affects, how badly and until when."""
