# Beside role.yaml, for a connection to helm/NAME: Helm's records are Secrets, and a chart holds objects of many kinds.
# Take away what your chart does not have, and add what it has besides. A chart with Roles needs `escalate` and `bind`.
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
