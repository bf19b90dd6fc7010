{{- include "synod.checkValues" . }}
{{- $name := .Release.Name }}
{{- $ownSet := dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get") }}
{{- $ownNamespace := dict "apiGroups" (list "") "resources" (list "namespaces") "resourceNames" (list .Release.Namespace) "verbs" (list "get") }}
{{- include "synod.account" (dict "name" $name "namespace" .Release.Namespace "rules" (list $ownSet $ownNamespace)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
data:
  synod.yaml: {{ toJson (default (dict) .Values.settings) | quote }}
  {{- if .Values.s3.bucket }}
  synod-s3: {{ .Files.Get "files/synod-s3" | quote }}
  s3.conf: |
    PASSPHRASE_FILE=/etc/synod-s3/passphrase
    KEEP={{ int .Values.s3.keep }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "synod.selector" . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  annotations:
    # The pods read this. It changes in one step with `replicas`, but not with `kubectl scale`.
    synod/members: {{ int .Values.members | quote }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.members }}
  ordinals: { start: 1 }
  # No member is ready without a majority, so pods must not wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "synod.selector" . }}
  template:
    metadata:
      labels: {{ include "synod.selector" . }}
      annotations:
        synod/settings: {{ toJson .Values.settings | sha256sum | quote }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      serviceAccountName: {{ quote $name }}
      # The hook preStop waits while the majority needs this member, for up to a week.
      terminationGracePeriodSeconds: 604800
      # A replica whose disk hangs kills itself after SIGTERM, which Linux does not allow to process 1.
      shareProcessNamespace: true
      {{- if not .Values.shareNodes }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "synod.selector" . }}
      {{- end }}
      containers:
        - name: synod
          image: {{ include "synod.image" . }}
          {{- include "synod.container" . | nindent 10 }}
          args:
            - serve
            {{- include "synod.flags" . | nindent 12 }}
          env:
            - &index
              name: POD_INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            # For the hook, and for commands in `kubectl exec`.
            - { name: TMPDIR, value: /tmp }
            - { name: SYNOD_ENDPOINTS, value: 'localhost:7101' }
            {{- include "synod.clientVariables" . | nindent 12 }}
            {{- if .Values.s3.bucket }}
            # The container s3 writes this file. The image of release 0.8.0 ignores the variable, but would reject the flag.
            - { name: SYNOD_OFFSITE_REPORT, value: /tmp/s3-report }
            {{- end }}
          ports:
            - { name: client, containerPort: 7101 }
            - { name: peer, containerPort: 7201 }
            # Serves only probes and metrics, without TLS.
            - { name: metrics, containerPort: 7301 }
          lifecycle:
            preStop:
              exec:
                command:
                  - synod
                  - member
                  - prepare-stop
                  - --endpoints=localhost:7201
                  - --ca=/etc/synod-tls/peer/ca.crt
                  - --cert=/etc/synod-tls/peer/tls.crt
                  - --key=/etc/synod-tls/peer/tls.key
                  - --timeout=30s
          # A replica listens after it has loaded its data.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
            terminationGracePeriodSeconds: 10
          readinessProbe:
            httpGet: { path: '/health?voter=true', port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          # Depends neither on a majority nor on certificates: a restart would repair neither.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 10
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod }
            - { name: backups, mountPath: /var/backups }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/synod, readOnly: true }
            {{- range list "server" "peer" "client" }}
            - { name: {{ . }}, mountPath: /etc/synod-tls/{{ . }}, readOnly: true }
            {{- end }}
        {{- with .Values.s3 }}
        {{- if .bucket }}
        - name: s3
          image: {{ quote .image }}
          {{- include "synod.container" $ | nindent 10 }}
          command:
            - sh
            - -c
            - |
              s3() { sh /etc/synod/synod-s3 "$@"; }
              while true; do
                s3 upload /var/backups/synod
                # The pods begin an empty cluster only if this report is empty.
                if ! s3 empty 2> /tmp/s3-errors; then
                  echo "$(tail -n 1 /tmp/s3-errors). Restore with restore.from=s3, or give s3.bucket an empty bucket or folder that the pods can read"
                fi > /tmp/s3-report.new && mv /tmp/s3-report.new /tmp/s3-report
                {{- if eq $.Values.restore.from "s3" }}
                # The replica decides whether it restores. It waits for the complete directory.
                if [ "$POD_INDEX" = {{ int $.Values.restore.pod | default 1 }} ] && [ ! -e /tmp/downloaded ] &&
                  { [ ! -e /var/lib/synod/data/identity ] || [ -e /var/lib/synod/data/restore-incomplete ]; }; then
                  rm -rf /tmp/downloading && s3 download /tmp/downloading && mv /tmp/downloading /tmp/downloaded
                fi
                {{- end }}
                sleep 60
              done
          envFrom:
            - secretRef: { name: {{ quote .secret }} }
          env:
            - *index
            - { name: BUCKET, value: {{ quote .bucket }} }
            - { name: SYNOD_S3_CONFIG, value: /etc/synod/s3.conf }
          resources:
            requests: { cpu: 10m, memory: 128Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/synod, readOnly: true }
            - { name: backups, mountPath: /var/backups, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/synod, readOnly: true }
            - { name: s3, mountPath: /etc/synod-s3, readOnly: true }
        {{- end }}
        {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: config, configMap: { name: {{ quote $name }} } }
        {{- range list "server" "peer" "client" }}
        - { name: {{ . }}, secret: { secretName: {{ $name }}-{{ . }} } }
        {{- end }}
        {{- if .Values.s3.bucket }}
        - { name: s3, secret: { secretName: {{ quote .Values.s3.secret }} } }
        {{- end }}
  # Kubernetes keeps the claims when pods or the StatefulSet are deleted.
  volumeClaimTemplates:
    {{- range $volume, $storage := .Values.storage }}
    - metadata:
        name: {{ $volume }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ $storage.size }} }
    {{- end }}
