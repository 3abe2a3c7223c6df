{{- $name := include "holdfast.name" . }}
{{- $broker := include "holdfast.brokerPort" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "holdfast.nodeLabels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready. The web UI must answer without a leader, too.
  publishNotReadyAddresses: true
  selector: {{- include "holdfast.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7001}
    - {name: admin, port: 8081}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  selector: {{- include "holdfast.nodeLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: amqp, port: 5672}
    - {name: rocketmq, port: 9876}
    - {name: rocketmq-broker, port: {{ $broker }}}
    - {name: management, port: 15672}
    - {name: admin, port: 8081}
{{- if .Values.external.domain }}
{{- if not .Values.tlsSecret }}{{ fail "external.domain needs tlsSecret: passwords must be encrypted" }}{{ end }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name . }}
{{- $record := dict "external-dns.alpha.kubernetes.io/hostname" (print $pod "." $.Values.external.domain) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations: {{ merge $record $.Values.external.annotations | toJson }}
spec:
  type: LoadBalancer
  # Limits, access rules and the audit trail need the client's own address.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: {{ toJson $.Values.external.sourceRanges }}
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: kafka, port: 9094}
    - {name: amqp, port: 5671}
    - {name: rocketmq, port: 9877}
    - {name: rocketmq-broker, port: {{ add1 $broker }}}
{{- end }}
{{- end }}
