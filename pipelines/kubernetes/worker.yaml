apiVersion: apps/v1
kind: Deployment
metadata: {name: rollback-portal-worker}
spec:
  replicas: 2
  selector: {matchLabels: {app: rollback-portal-worker}}
  template:
    metadata: {labels: {app: rollback-portal-worker}}
    spec:
      terminationGracePeriodSeconds: 330  # time to finish the current step
      containers:
        - name: portal
          command:
            - python
            - -m
            - celery
            - --app=rollback_portal
            - worker
            - --pool=threads
            - --concurrency=4
            - --queues=rollback,default
            - --without-gossip
            - --without-mingle
          env:
            - {name: WORKER_BEAT_FILE, value: /tmp/worker-beat}
            - {name: WORKER_LIVENESS_FILE, value: /tmp/worker-alive}
          resources: {requests: {cpu: 100m, memory: 300Mi}}
          readinessProbe:
            # The worker touches the file after writing each heartbeat to Postgres.
            exec: {command: [sh, -c, "find /tmp/worker-beat -mmin -1 | grep -q ."]}
            periodSeconds: 10
            timeoutSeconds: 5
          startupProbe: &alive
            # The worker touches this file even while Postgres is down: a restart would not fix that.
            exec: {command: [sh, -c, "find /tmp/worker-alive -mmin -1 | grep -q ."]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          livenessProbe:
            <<: *alive
            periodSeconds: 10
            failureThreshold: 3
            terminationGracePeriodSeconds: 5  # a frozen process does not handle SIGTERM
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: rollback-portal-worker}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {app: rollback-portal-worker}}
