apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: cfs.csi
  {{- if not (include "cfs-csi.hasSnapshots" .) }}
  annotations:
    cfs.csi/snapshots: "left out, because Helm has not seen their API; if it exists, set apis.snapshots of the driver to true"
  {{- end }}
spec:
  attachRequired: {{ .Values.sidecars.attacher.enabled }}
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- if ne (toString .Values.priorityQuota) "false" }}
---
# GKE admits pods of these classes only to a namespace that has a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  {{- include "cfs-csi.metadata" (list . "critical") | nindent 2 }}
spec:
  hard: { pods: 1M }
  scopeSelector:
    matchExpressions: [{ scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical] }]
{{- end }}
{{- if .Values.authority }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cfs-csi.metadata" (list . "authority") | nindent 2 }}
data:
  authority: {{ quote .Values.authority }}
{{- end }}
{{- with .Values.storageClass }}
{{- if .enabled }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ quote .isDefault }}
provisioner: cfs.csi
reclaimPolicy: {{ .reclaimPolicy }}
allowVolumeExpansion: true
volumeBindingMode: Immediate
{{- /* To the API server, an empty map is a change of none, and parameters cannot change. */}}
{{- with .parameters }}
parameters:
  {{- range $name, $value := . }}
  {{ toJson $name }}: {{ ternary $value (toJson $value) (kindIs "string" $value) | toJson }}
  {{- end }}
{{- end }}
mountOptions: {{ toJson .mountOptions }}
{{- end }}
{{- end }}
{{- if and .Values.snapshotClass.enabled (include "cfs-csi.hasSnapshots" .) }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote .Values.snapshotClass.name }}
driver: cfs.csi
deletionPolicy: {{ .Values.snapshotClass.deletionPolicy }}
{{- end }}
{{- if and .Values.monitors.enabled (include "cfs-csi.hasMonitors" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "cfs-csi.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.monitors.labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cfs-csi
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  {{- include "cfs-csi.scrape" (list .Values.monitors "cfs-frontends") | nindent 2 }}
{{- end }}
