"""Deploys faulty and healthy releases behind Varnish and Prometheus, and compares the verdicts with the truth."""
