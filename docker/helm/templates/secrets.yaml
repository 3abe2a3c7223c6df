{{- /*
These Secrets are hooks of the installation, and so no part of a revision. Upgrade, rollback and uninstall leave them
alone, even after somebody has changed the key. A new installation keeps those that it finds, as it keeps the volumes.
*/}}
{{- $wanted := dict }}
{{- if not .Values.keySecret }}
{{- $_ := set $wanted (include "holdfast.keySecret" .) (dict "cluster.key" (randAlphaNum 64 | sha256sum)) }}
{{- end }}
{{- if not .Values.userSecret }}
{{- $_ := set $wanted (include "holdfast.userSecret" .) (dict "first-user" (print "admin:" (randAlphaNum 32))) }}
{{- end }}
{{- range $name, $data := $wanted }}
{{- if and $.Release.IsInstall (not (lookup "v1" "Secret" $.Release.Namespace $name)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations: {helm.sh/hook: pre-install}
stringData: {{ toJson $data }}
{{- end }}
{{- end }}
