# Apply in each namespace with the workload's Kustomization, HelmRelease or their sources, after setting the service
# account's namespace in the last line:
#
#   kubectl apply --namespace flux-system --filename role-for-flux.yaml
#
# Whoever can patch these objects decides what they deploy. Use `resourceNames` to list only the workload's own.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rollback-portal-flux}
rules:
  - apiGroups: [helm.toolkit.fluxcd.io]       # suspend and resume
    resources: [helmreleases]
    verbs: [get, patch]
  - apiGroups: [kustomize.toolkit.fluxcd.io]  # request a reconciliation when handing control back to Git
    resources: [kustomizations]
    verbs: [get, patch]
  - apiGroups: [source.toolkit.fluxcd.io]     # read the latest revision
    resources: [gitrepositories, ocirepositories, buckets, helmcharts]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rollback-portal-flux}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rollback-portal-flux}
subjects: [{kind: ServiceAccount, name: rollback-portal, namespace: shop}]
