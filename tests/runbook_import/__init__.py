"""Tests of importing, annotating and printing prose runbooks."""
