"""Stories of a commander who always presses the primary button, and never resolves an incident.

The checks compare the model with pages, emails, the API and the CLI's output. They read none of the portal's rows or
functions, so they also run on an earlier version.
"""
