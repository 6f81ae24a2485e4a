"""Tests of the rollback page and its panel."""
