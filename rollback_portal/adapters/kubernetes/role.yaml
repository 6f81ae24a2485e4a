# Minimum permissions for rollbacks in one namespace, and a service account token:
#
#   kubectl apply --namespace shop --filename role.yaml
#   kubectl get secret rollback-portal --namespace shop --output jsonpath='{.data.token}' | base64 --decode
#
# If the portal runs in the cluster, bind the Role to the portal's service account instead and omit the Secret.
apiVersion: v1
kind: ServiceAccount
metadata: {name: rollback-portal}
---
apiVersion: v1
kind: Secret
metadata:
  name: rollback-portal
  annotations: {kubernetes.io/service-account.name: rollback-portal}
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rollback-portal}
rules:
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [get, list, patch]
  - apiGroups: [apps]                       # revision history
    resources: [replicasets, controllerrevisions]
    verbs: [get, list]
  - apiGroups: [batch]                      # CronJobs in a list or selector
    resources: [cronjobs]
    verbs: [get, list, patch]
  - apiGroups: [batch]                      # the earlier images of a CronJob
    resources: [jobs]
    verbs: [list]
  - apiGroups: [argoproj.io]                # Argo Rollouts: aborts are written to the status
    resources: [rollouts, rollouts/status]
    verbs: [get, list, patch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, delete]              # delete: failing pods block a StatefulSet rollout
  - apiGroups: ["", networking.k8s.io, autoscaling]   # Service checks, URL discovery and autoscaler warnings
    resources: [services, ingresses, horizontalpodautoscalers]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rollback-portal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rollback-portal}
subjects: [{kind: ServiceAccount, name: rollback-portal}]
