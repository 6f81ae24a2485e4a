# See docs/configure/runners.md for the ConfigMap and the Secret that this needs.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollback-portal-runner
spec:
  replicas: 1 # each runner needs its own enrolment token
  serviceName: rollback-portal-runner
  selector:
    matchLabels: {app.kubernetes.io/name: rollback-portal-runner}
  template:
    metadata:
      labels: {app.kubernetes.io/name: rollback-portal-runner}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 3630 # a running job may finish; an idle runner exits at once
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: runner
          image: python:3.15-slim
          command: [python3, /etc/rollback-portal/runner.pyz, run, --state-dir, /data/state]
          envFrom:
            - secretRef: {name: rollback-portal-runner}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/rollback-portal, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: configuration
          configMap: {name: rollback-portal-runner}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates: # the identity and the journal must outlive the pod
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
