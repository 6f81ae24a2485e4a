"""The Kubernetes adapter, without a cluster."""
