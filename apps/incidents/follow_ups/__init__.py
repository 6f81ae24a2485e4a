"""What is still due for an incident, as higher apps report it."""
