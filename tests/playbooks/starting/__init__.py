"""Tests of the step picker and of creating a playbook."""
