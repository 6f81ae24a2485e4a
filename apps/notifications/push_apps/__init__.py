"""Services that deliver notifications to their own phone app. Each has a row in `channel_types.py`."""
