"""Kubernetes adapter tests against a real API server and controllers; only the kubelet is faked."""
