"""Helpers shared by `adapters/kubernetes/test_kubeconfig.py` and related tests."""

from __future__ import annotations

KUBECONFIG = """\
apiVersion: v1
clusters:
- name: eu
  cluster: {server: "https://eu.example"}
- name: us
  cluster: {server: "https://us.example"}
contexts:
- name: eu
  context: {cluster: eu, user: portal, namespace: shop}
- name: us
  context: {cluster: us, user: portal}
current-context: eu
users:
- name: portal
  user: {token: secret-token}
"""
