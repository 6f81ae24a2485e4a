"""Workload groups: several workloads that are released and rolled back together."""
