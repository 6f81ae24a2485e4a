"""What people type and programs pass on: lengths of time, days, moments, phone numbers, lists. One reader for each.

What has only one meaning is taken, however it is written. Everything else raises Unreadable, whose words say how to
write it. Nothing here knows a table, a form or a request.
"""


class Unreadable(ValueError):
    """A text that cannot be taken. Its message is a sentence for whoever typed it."""
