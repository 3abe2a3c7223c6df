{{- with .Values.repair.action }}
{{- if not (has . (list "inspect" "recover" "restore")) }}
{{- fail (printf "repair.action '%s' is not inspect, recover or restore" .) }}
{{- end }}
{{- /* Only `helm template` finds nothing with lookup. */}}
{{- if lookup "v1" "Secret" $.Release.Namespace "" }}
{{- fail "repair is only for 'helm template': a rollback would repeat it" }}
{{- end }}
{{- $number := int $.Values.repair.pod }}
{{- $pod := printf "%s-%d" (include "holdfast.name" $) $number }}
{{- $bucket := $.Values.objectStore }}
{{- $readsClaim := and (eq . "restore") (not $bucket.url) }}
{{- $secrets := dict "bucket-key" $bucket.keySecret "bucket-ca" $bucket.caSecret }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "holdfast.name" $ }}-repair
  namespace: {{ $.Release.Namespace }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ include "holdfast.podLabels" (list $ "job") }}
    spec:
      {{- include "holdfast.pod" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: repair
          {{- include "holdfast.container" $ | nindent 10 }}
          args:
            {{- if eq . "restore" }}
            - restore
            - --from={{ $bucket.url | default "/backups" }}
            - --node-id={{ add1 $number }}
            - --peers={{ add1 $number }}={{ $pod }}.{{ include "holdfast.domain" $ }}:7001
            {{- else }}
            - recover
            {{- with without (until (int $.Values.replicas)) $number }}
            - --admin={{ include "holdfast.admins" (list $ .) }}
            {{- end }}
            {{- end }}
            {{- if eq . "recover" }}
            - --accept-loss
            {{- end }}
            - --data=/data
            {{- with dig "segment-bytes" "" ($.Values.settings | default dict) }}
            - --segment-bytes={{ kindIs "string" . | ternary . (toJson .) }}
            {{- end }}
            - --key-file=/secrets/key/cluster.key
            {{- range $.Values.repair.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: HOLDFAST_TLS_CA, value: /secrets/tls/ca.crt}
            {{- include "holdfast.bucketVariables" $ | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: key, mountPath: /secrets/key, readOnly: true}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            {{- range $volume, $secret := $secrets }}{{ if $secret }}
            - {name: {{ $volume }}, mountPath: /secrets/{{ $volume }}, readOnly: true}
            {{- end }}{{ end }}
            {{- if $readsClaim }}
            - {name: backups, mountPath: /backups, readOnly: true}
            {{- end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $pod }}}}
        - {{ include "holdfast.keyVolume" $ }}
        - {{ include "holdfast.authorityVolume" $ }}
        {{- range $volume, $secret := $secrets }}{{ if $secret }}
        - {name: {{ $volume }}, secret: {secretName: {{ $secret }}, defaultMode: 288}}
        {{- end }}{{ end }}
        {{- if $readsClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ required "restore needs backup.claim or objectStore.url" $.Values.backup.claim }}
        {{- end }}
        {{- if eq . "restore" }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "holdfast.nodeLabels" $ | nindent 4 }}
spec: {{- include "holdfast.claim" $ | nindent 2 }}
        {{- end }}
{{- end }}
