{{- $monitors := .Values.driver.monitors }}
{{- if and $monitors.enabled (include "cfs-csi.hasMonitors" .) }}
{{- range $job, $components := dict "servers" (list "server") "frontends" (list "s3" "nfs") }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "cfs.name" $ }}-{{ $job }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ toJson $monitors.labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cfs
      app.kubernetes.io/instance: {{ quote $.Release.Name }}
    matchExpressions: [{ key: app.kubernetes.io/component, operator: In, values: {{ toJson $components }} }]
  {{- include "cfs-csi.scrape" (list $monitors (printf "cfs-%s" $job)) | nindent 2 }}
{{- end }}
{{- end }}
