# The least that a rollback needs in one namespace, and a token for it:
#
#   kubectl apply --namespace shop --filename role.yaml
#   kubectl get secret rollback-portal --namespace shop --output jsonpath='{.data.token}' | base64 --decode
#
# Where the portal runs in the cluster, bind the Role to its own service account instead, and leave the Secret out.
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
  - apiGroups: [apps]                       # the revisions that the cluster keeps
    resources: [replicasets, controllerrevisions]
    verbs: [get, list]
  - apiGroups: [argoproj.io]                # Argo Rollouts: its status takes the order to abort
    resources: [rollouts, rollouts/status]
    verbs: [get, list, patch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, delete]              # delete: a StatefulSet waits for its broken pods
  - apiGroups: ["", networking.k8s.io, autoscaling]   # only to find the public address, and to warn of an autoscaler
    resources: [services, ingresses, horizontalpodautoscalers]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rollback-portal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rollback-portal}
subjects: [{kind: ServiceAccount, name: rollback-portal}]
