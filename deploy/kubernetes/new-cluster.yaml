# While this object exists, pods with empty volumes bootstrap a new cluster. Delete it as soon as all three are ready.
apiVersion: v1
kind: ConfigMap
metadata:
  name: synod-new-cluster
data:
  NEW_CLUSTER: 'true'
