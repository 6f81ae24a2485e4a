"""The commits and pull requests that a rollback removes, or that its build adds.

They are informational: fetched by a periodic task, and no run or approval waits for them.
"""
