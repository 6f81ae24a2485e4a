# A daily backup to a separate volume. The files contain the encryption keys: use an encrypted storage class, and copy
# them off the cluster. See docs/administer/backup-and-restore.md.
apiVersion: batch/v1
kind: CronJob
metadata: {name: rollback-portal-backup}
spec:
  schedule: "17 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 7200  # a hung or unschedulable backup would block all later ones
      template:
        metadata: {labels: {app: rollback-portal-backup}}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: rollback-portal
              command:
                - sh
                - -ec
                # Old backups, and the temporary files of killed jobs, are deleted only after a successful backup.
                - |
                  python manage.py backup "/backups/portal-$(date -u +%Y-%m-%dT%H%M%SZ).tar"
                  find /backups -mindepth 1 -maxdepth 1 \( -name 'portal-*.tar*' -o -name 'tmp*' \) \
                    -mtime "+$BACKUP_RETENTION_DAYS" -exec rm -r {} +
              envFrom:
                - configMapRef: {name: rollback-portal}
                - secretRef: {name: rollback-portal}
              env:
                - {name: BACKUP_RETENTION_DAYS, value: "14"}
                - name: DATABASE_OWNER_URL  # row-level security hides rows from the application role
                  valueFrom: {secretKeyRef: {name: rollback-portal-owner, key: DATABASE_OWNER_URL}}
              resources: {requests: {cpu: 100m, memory: 300Mi}}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: data, mountPath: /data}  # the anchors, and the timestamp for the backup age metric
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: rollback-portal-backups}
            - name: data
              persistentVolumeClaim: {claimName: rollback-portal}
            - name: tmp
              emptyDir: {}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: rollback-portal-backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
