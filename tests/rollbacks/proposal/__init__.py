"""Tests of the proposal forms."""
