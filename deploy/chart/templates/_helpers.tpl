{{/* Selects the members. The pods of hooks must not have these labels. */}}
{{- define "synod.selector" -}}
{ app.kubernetes.io/name: synod, app.kubernetes.io/instance: {{ quote .Release.Name }} }
{{- end }}

{{- define "synod.image" -}}
{{ required "set image to the image of Synod in your registry, for example --set image=registry.example.com/synod:TAG" .Values.image | quote }}
{{- end }}

{{- define "synod.peerDomain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The names in the server certificate, separated by commas. They do not depend on the number of members. */}}
{{- define "synod.hosts" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace -}}
localhost,{{ .Release.Name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.cluster.local,*.{{ include "synod.peerDomain" . }}
{{- end }}

{{/* What all pods share. */}}
{{- define "synod.pod" -}}
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* What all containers share. */}}
{{- define "synod.container" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "synod.clientVariables" -}}
- { name: SYNOD_CA, value: /etc/synod-tls/client/ca.crt }
- { name: SYNOD_CERT, value: /etc/synod-tls/client/tls.crt }
- { name: SYNOD_KEY, value: /etc/synod-tls/client/tls.key }
{{- end }}

{{/* The flags of `synod serve`, as a list. */}}
{{- define "synod.flags" -}}
{{- $domain := include "synod.peerDomain" . }}
{{- /* All possible members are listed, so that a change of their number restarts no pod. */}}
{{- $peers := list }}
{{- range untilStep 1 8 1 }}{{ $peers = append $peers (printf "%d=%s-%d.%s:7201" . $.Release.Name . $domain) }}{{ end -}}
- --config=/etc/synod/synod.yaml
- --auto-join
- --stateful-set={{ .Release.Name }}
- --id=$(POD_INDEX)
- --peers={{ join "," $peers }}
- --listen=0.0.0.0:7101
- --peer-listen=0.0.0.0:7201
- --metrics-listen=0.0.0.0:7301
- --data-dir=/var/lib/synod/data
- --backup-dir=/var/backups/synod
- --backup-archive
- --trail-dir=/var/backups/trail
- --tls-cert=/etc/synod-tls/server/tls.crt
- --tls-key=/etc/synod-tls/server/tls.key
- --tls-ca=/etc/synod-tls/server/ca.crt
- --peer-tls-cert=/etc/synod-tls/peer/tls.crt
- --peer-tls-key=/etc/synod-tls/peer/tls.key
- --peer-tls-ca=/etc/synod-tls/peer/ca.crt
{{- with .Values.restore }}
{{- if .from }}
{{- $directory := get (dict "backups" "/var/backups/synod" "s3" "/tmp/downloaded") .from }}
- {{ printf "--restore-from=%s" (default .from $directory) | quote }}
{{- /* Only one pod downloads the bucket or gets the file, but each has a backup volume. */}}
{{- if or (int .pod) (ne .from "backups") }}
- --restore-on={{ int .pod | default 1 }}
{{- end }}
{{- if .ignoreArchive }}
- --restore-ignore-archive
{{- end }}
{{- if $directory }}
- {{ printf "--restore-at=%v" (ternary .at (int64 .at) (kindIs "string" .at)) | quote }}
{{- end }}
{{- with .discard }}
- {{ printf "--restore-discard=%s" . | quote }}
{{- end }}
{{- with .history }}
- {{ printf "--restore-history=%s" . | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A service account with a role. Takes its name, namespace, rules and annotations. */}}
{{- define "synod.account" -}}
{{- $metadata := toJson (pick . "name" "namespace" "annotations") -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules: {{ toJson .rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .name }} }
subjects:
  - { kind: ServiceAccount, name: {{ quote .name }}, namespace: {{ quote .namespace }} }
{{- end }}

{{- define "synod.checkValues" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,49}$" .Release.Name) }}
{{- fail "the name of the release becomes a host name; begin it with a letter, and use at most 50 letters, digits and dashes" }}
{{- end }}
{{- /* A flag overrides the file of the settings without a message. */}}
{{- range include "synod.flags" . | fromYamlArray }}
{{- $flag := trimPrefix "--" . | splitList "=" | first }}
{{- if hasKey (default (dict) $.Values.settings) $flag }}{{ fail (printf "the chart sets %s itself; remove it from settings" $flag) }}{{ end }}
{{- end }}
{{- with .Values }}
{{- if ne (empty .s3.bucket) (empty .s3.secret) }}{{ fail "set both s3.bucket and s3.secret" }}{{ end }}
{{- if and (eq .restore.from "s3") (not .s3.bucket) }}{{ fail "restore.from=s3 needs s3.bucket and s3.secret" }}{{ end }}
{{- if and .restore.ignoreArchive (not (hasPrefix "/" .restore.from)) }}
{{- fail "restore.ignoreArchive needs the path of a file in restore.from" }}
{{- end }}
{{- if and .restore.from (gt (int .restore.pod) (int .members)) }}
{{- fail "restore.pod must not exceed members; after a restore, remove the values below restore" }}
{{- end }}
{{- if and (not .restore.from) (or .restore.history .restore.discard (ne (toString .restore.at) "latest") (int .restore.pod)) }}
{{- fail "a restore needs restore.from" }}
{{- end }}
{{- if and (hasPrefix "/" .restore.from) (or .restore.history (ne (toString .restore.at) "latest")) }}
{{- fail "a snapshot file has only one moment; remove restore.at and restore.history" }}
{{- end }}
{{- end }}
{{- end }}
