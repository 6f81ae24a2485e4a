# Apply in Argo CD's namespace, after setting the service account's namespace in the last line:
#
#   kubectl apply --namespace argocd --filename role-for-argo-cd.yaml
#
# Whoever can patch an Application decides what it deploys. Use `resourceNames` to list only the workload's
# Application and its parents.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rollback-portal-argo-cd}
rules:
  - apiGroups: [argoproj.io]                # suspend auto-sync and terminate a running sync
    resources: [applications]
    verbs: [get, patch]
  - apiGroups: [argoproj.io]                # read ignoreApplicationDifferences
    resources: [applicationsets]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rollback-portal-argo-cd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rollback-portal-argo-cd}
subjects: [{kind: ServiceAccount, name: rollback-portal, namespace: shop}]
