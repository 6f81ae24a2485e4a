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
          resources: {requests: {cpu: 100m, memory: 300Mi}}
          readinessProbe: &heartbeat
            # The worker touches the file after writing each heartbeat to Postgres.
            exec: {command: [sh, -c, "find /tmp/worker-beat -mmin -1 | grep -q ."]}
            periodSeconds: 10
          livenessProbe:
            <<: *heartbeat
            periodSeconds: 60
            failureThreshold: 10  # tolerate a Postgres outage: restarting the worker would not fix it
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: rollback-portal-worker}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {app: rollback-portal-worker}}
