# Apply in addition to role.yaml for a helm/NAME connection. Helm stores releases in Secrets.
# Adjust the resources to match your chart. A chart that contains Roles also needs `escalate` and `bind`.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rollback-portal-helm}
rules:
  - apiGroups: [""]
    resources: [configmaps, persistentvolumeclaims, secrets, serviceaccounts, services]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [apps, autoscaling, batch, networking.k8s.io, policy]
    resources: ["*"]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [helm.toolkit.fluxcd.io]     # Flux: a rollback suspends the HelmRelease
    resources: [helmreleases]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rollback-portal-helm}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rollback-portal-helm}
subjects: [{kind: ServiceAccount, name: rollback-portal}]
