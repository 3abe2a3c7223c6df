{{- $name := include "holdfast.name" . }}
{{- $broker := include "holdfast.brokerPort" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
automountServiceAccountToken: false
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "holdfast.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Commands in `kubectl exec` use the other nodes' ports for clients, too.
    - from:
        - podSelector:
            matchLabels: {{- include "holdfast.nodeLabels" . | nindent 14 }}
    - from:
        - podSelector:
            matchLabels: {{- include "holdfast.labels" . | nindent 14 }}
      ports: [{port: 8081}]
    - from: {{ toJson .Values.networkPolicy.admins }}
      ports: [{port: 8081}]
    - from: {{ toJson .Values.networkPolicy.clients }}
      ports: [{port: 9092}, {port: 5672}, {port: 15672}, {port: 9876}, {port: {{ $broker }}}]
    {{- if .Values.external.domain }}
    # The load balancers apply external.sourceRanges.
    - ports: [{port: 9094}, {port: 5671}, {port: 9877}, {port: {{ add1 $broker }}}]
    {{- end }}
{{- end }}
