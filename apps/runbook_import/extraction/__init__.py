"""Builds a playbook's steps, approvers and guidance from the blocks of a procedure."""
