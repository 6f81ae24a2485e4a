apiVersion: apps/v1
kind: Deployment
metadata: {name: rollback-portal-web}
spec:
  replicas: 2
  selector: {matchLabels: {app: rollback-portal-web}}
  template:
    metadata: {labels: {app: rollback-portal-web}}
    spec:
      containers:
        - name: portal
          ports: [{name: http, containerPort: 8000}]
          resources: {requests: {cpu: 100m, memory: 300Mi}}
          startupProbe:  # otherwise the time to start counts as liveness failures
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # Readiness does not depend on a worker: users need the pages most when workers are down.
            httpGet: {path: "/readyz?for=pages", port: http, httpHeaders: [{name: Host, value: localhost}]}
            timeoutSeconds: 5
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}}  # wait until traffic is no longer routed to this pod
---
apiVersion: v1
kind: Service
metadata: {name: rollback-portal}
spec:
  selector: {app: rollback-portal-web}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: rollback-portal-web}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {app: rollback-portal-web}}
