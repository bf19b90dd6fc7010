# docs/operate/helm.md is the guide.

# Required: the image `synod` in your registry, with its tag.
image: ''
imagePullSecrets: []

# 3, 5 or 7. Change it with `helm upgrade`.
members: 3

# A CPU limit would delay heartbeats.
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }

# Each pod has two volumes. Kubernetes does not let an upgrade change these values. An empty class is the default one.
storage:
  data: { size: 10Gi, class: '' }
  # Holds the backups, their archive and the audit trail.
  backups: { size: 10Gi, class: '' }

# Lets members share a node. Two on one node are a majority that fails together, so use it only for trials.
shareNodes: false
nodeSelector: {}
tolerations: []

# Further flags of `synod serve`.
settings:
  # So many backups of a store at its quota fit on the volume. With the archive, they cover each moment of the last 16 hours.
  backup-interval: 8h
  backup-keep: 3

# An issuer of cert-manager, such as { name: synod-ca, kind: Issuer }. Without one, the first install creates a CA.
issuer: {}

s3:
  # A bucket, or a folder in one. If it is set, each pod copies its backups there every minute, and the pods begin no empty cluster while it has any.
  bucket: ''
  # A Secret with the key `passphrase`, and with the variables RCLONE_S3_* of deploy/s3/s3.conf.
  secret: ''
  # How many backups of each replica the bucket keeps. A restore downloads all of them to the disk of its node.
  keep: 42
  image: rclone/rclone:1.73.3

# Applies only when the data volumes of all pods are empty.
restore:
  # `backups` for the backup volumes, `s3` for the bucket, or the path of a snapshot file in one pod.
  from: ''
  # The number of the pod that restores. The others copy its data. With `backups`, 0 stands for the pod whose archive ends last; otherwise for pod 1.
  pod: 0
  # `latest`, a time or a revision.
  at: latest
  # If the backups have several histories: one that `synod backup list` shows.
  history: ''
  # To go back before an earlier restore: the id of the cluster that it has begun, whose writes are lost.
  discard: ''
  # Restores a file although the archive beside it has later writes, which are lost.
  ignoreArchive: false

# A PodMonitor and the alerts for the Prometheus operator, and the dashboard for the sidecar of Grafana.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects these objects.
  labels: {}
