{{- if .Values.monitoring.enabled }}
{{- if not (or .Values.monitoring.tokenSecret (eq (toString (get .Values.settings "admin-open-reads")) "true")) }}
{{- fail "monitoring needs monitoring.tokenSecret, or the setting admin-open-reads: true; see values.yaml" }}
{{- end }}
{{- $name := include "holdfast.name" . }}
{{- $job := print $name "." .Release.Namespace }}
{{- $labels := merge (include "holdfast.labels" . | fromYaml) .Values.monitoring.labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "holdfast.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: admin
      interval: 15s
      # The rules need one job for each cluster, and an instance that outlives a pod's address.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- with .Values.tlsSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ include "holdfast.host" $ }}
        ca: {secret: {name: {{ . }}, key: ca.crt}}
      {{- end }}
      {{- with .Values.monitoring.tokenSecret }}
      authorization: {credentials: {name: {{ . }}, key: token}}
      {{- end }}
---
# Pods without an address are not targets. With this series, the alert rules still know that they should exist.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}.size
  labels: {{ toJson $labels }}
spec:
  groups:
    - name: {{ $job }}
      rules:
        - {record: "holdfast:expected_nodes", expr: "vector({{ .Values.replicas }})", labels: {job: {{ $job }}}}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "holdfast-alerts.yml" | nindent 2 }}
{{- end }}
{{- end }}
