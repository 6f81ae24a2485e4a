"""An incident's timeline: its notes, attachments and live updates, and who may see each event."""
