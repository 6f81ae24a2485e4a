"""Declares, corrects, merges and resolves incidents, and keeps the severity definitions and clients that they use."""
