"""A stateful test that teams of one to three can roll back and deploy the fix.

Users act only through the links and forms that the pages offer. `model.py` decides what the team's rules allow.
"""
