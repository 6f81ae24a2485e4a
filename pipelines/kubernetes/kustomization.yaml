# Rollback Portal on Kubernetes: two web and two worker replicas, and a daily backup. Requires Postgres 16+, Valkey 9
# (or Redis), and a storage class that supports ReadWriteMany. See docs/administer/kubernetes.md for an example overlay.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [web.yaml, worker.yaml, data.yaml, backup.yaml]
patches:
  - path: pod.yaml
    target: {kind: Deployment}
images:
  - {name: rollback-portal, newTag: 0.12.0}
configMapGenerator:
  - name: rollback-portal
    literals: [PORTAL_MODE=up, PORTAL_INSTANCE=portal, BEHIND_PROXY=1]
