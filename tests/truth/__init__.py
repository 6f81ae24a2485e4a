"""Accuracy audit: changes production without notifying the portal, then checks what pages and the API report.

`python -m tests.truth` runs for minutes against a running demo; `test_accuracy_audit.py` is the short version.
"""
