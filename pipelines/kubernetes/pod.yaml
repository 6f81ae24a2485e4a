# Shared pod settings. Each pod prepares the database before it starts, one pod at a time. This is fast when there is
# nothing to migrate. It refuses to migrate under the previous version, so scale both Deployments to zero to upgrade.
apiVersion: apps/v1
kind: Deployment
metadata: {name: every}
spec:
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    spec:
      serviceAccountName: rollback-portal
      # Prefer different nodes, but never leave a replica pending for lack of one. pod-template-hash limits the
      # comparison to one revision of one Deployment, so the old pods of a rolling update do not skew it.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchExpressions: [{key: app, operator: In, values: [rollback-portal-web, rollback-portal-worker]}]
          matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: prepare
          image: rollback-portal
          command: [python, manage.py, prepare]
          envFrom: &settings
            - configMapRef: {name: rollback-portal}
            - secretRef: {name: rollback-portal}
          env:
            - name: DATABASE_OWNER_URL  # only the prepare step may change the schema
              valueFrom: {secretKeyRef: {name: rollback-portal-owner, key: DATABASE_OWNER_URL}}
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &mounts
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: portal
          image: rollback-portal
          envFrom: *settings
          securityContext: *unprivileged
          volumeMounts: *mounts
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: rollback-portal}
        - name: tmp
          emptyDir: {}
