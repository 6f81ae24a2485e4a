# Rollback Portal in a cluster: web pages and workers, each twice. You bring Postgres 16+ and Valkey 9 (or Redis), and a
# storage class whose volumes several nodes can mount. docs/operate.md has the folder of yours that goes around this one.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [web.yaml, worker.yaml, data.yaml]
patches:
  - path: pod.yaml
    target: {kind: Deployment}
images:
  - {name: rollback-portal, newTag: 0.2.0}
configMapGenerator:
  - name: rollback-portal
    literals: [PORTAL_MODE=up, PORTAL_INSTANCE=portal, BEHIND_PROXY=1]
