# Audit log anchors and their signing key, and results spooled during a Postgres outage. Every pod reads and writes
# this volume, so several nodes mount it. On a single-node cluster, ReadWriteOnce is sufficient.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: rollback-portal}
spec:
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
---
# No permissions by default. Bind it to a Role to let the Kubernetes provider manage the cluster the portal runs in.
apiVersion: v1
kind: ServiceAccount
metadata: {name: rollback-portal}
