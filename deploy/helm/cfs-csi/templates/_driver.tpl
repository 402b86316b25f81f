{{/* What the templates of the driver share. The chart cfs uses some of it too. */}}

{{/* The beginning of all names. */}}
{{- define "cfs-csi.name" -}}
{{ .Release.Name | trimSuffix "-csi" }}-csi
{{- end }}

{{/* The chart cfs replaces these two. */}}
{{- define "cfs-csi.server" -}}
{{- range regexFindAll ":[0-9]+(,|$)" (.Values.server | default "") -1 }}
{{- $port := trimAll ":," . | atoi }}
{{- if or (lt $port 1) (gt $port 65535) }}
{{- fail (printf "server has the port %d; use 1 to 65535, such as HOST:9400" $port) }}
{{- end }}
{{- end -}}
{{ required "the address of the cfs cluster is missing; add: --set server=HOST:9400" .Values.server }}
{{- end }}

{{- define "cfs-csi.authorityConfigMap" -}}
{{- if and .Values.authority .Values.authorityConfigMap }}
{{- fail "authority and authorityConfigMap are both set; keep one of them" }}
{{- else if not (or .Values.authority .Values.authorityConfigMap) }}
{{- fail "the fingerprint of the cfs cluster is missing; add: --set authority=FINGERPRINT (from: cfs admin authority list), or --set authorityConfigMap=NAME" }}
{{- end }}
{{- .Values.authorityConfigMap | default (printf "%s-authority" (include "cfs-csi.name" .)) }}
{{- end }}

{{/* These take a list: the scope of a chart, and the name of a component. */}}
{{- define "cfs-csi.selector" -}}
app.kubernetes.io/name: cfs-csi
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "cfs-csi.metadata" -}}
name: {{ include "cfs-csi.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "cfs-csi.selector" . | nindent 2 }}
{{- end }}

{{/* As JSON. Each field of global.image comes before that of image. */}}
{{- define "cfs-csi.imageValues" -}}
{{ merge dict ((.Values.global).image | default dict) (.Values.image | default dict) | toJson }}
{{- end }}

{{- define "cfs-csi.image" -}}
{{- $image := include "cfs-csi.imageValues" . | fromJson -}}
{{- if regexMatch ":[^/]*$" $image.repository }}
{{- fail (printf "the repository %s ends with a tag; give that as image.tag" $image.repository) }}
{{- end -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}

{{- define "cfs-csi.pullSecrets" -}}
imagePullSecrets:
  {{- range (include "cfs-csi.imageValues" . | fromJson).pullSecrets }}
  - name: {{ quote . }}
  {{- else }} []
  {{- end }}
{{- end }}

{{/* Takes the values of a component. */}}
{{- define "cfs-csi.placement" -}}
priorityClassName: {{ quote .priorityClassName }}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") (.nodeSelector | default dict) | toJson }}
tolerations: {{ toJson .tolerations }}
{{- end }}

{{- define "cfs-csi.confined" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* For a container that uses a directory of its node. Takes the values of the driver. */}}
{{- define "cfs-csi.onHost" -}}
runAsUser: 0
{{ include "cfs-csi.confined" . }}
seLinuxOptions: { type: {{ .seLinuxType | default "spc_t" | quote }} }
{{- end }}

{{/* If this address is one of IPv6, cfs listens at [::] in the place of 0.0.0.0. */}}
{{- define "cfs-csi.addressEnv" -}}
- { name: CFS_POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
{{- end }}

{{/*
Takes a list: the values `sidecars`, and a name. The usual images are no values, because
--reuse-values would keep them for ever. Those that 0.3.0 had as values count as not chosen.
*/}}
{{- define "cfs-csi.sidecarImage" -}}
{{- $usual := dict "provisioner" "v5.2.0" "attacher" "v4.8.1" "resizer" "v1.13.2" "snapshotter" "v8.2.1" "registrar" "v2.13.0" }}
{{- $former := dict "provisioner" "v5.2.0" "attacher" "v4.8.1" "resizer" "v1.13.2" "snapshotter" "v8.2.1" "registrar" "v2.13.0" }}
{{- $name := last . }}
{{- $repository := printf "registry.k8s.io/sig-storage/csi-%s:" (replace "registrar" "node-driver-registrar" $name) }}
{{- $given := (get (first .) $name).image | default "" }}
{{- ternary (print $repository (get $usual $name)) $given (has $given (list "" (print $repository (get $former $name)))) | quote }}
{{- end }}

{{/* With these two, a client of cfs enrols by its service account. */}}
{{- define "cfs-csi.identityEnv" -}}
- { name: CFS_IDENTITY_TOKEN_FILE, value: /identity/token }
- { name: CFS_AUTHORITY_FILE, value: /identity/authority }
{{- end }}

{{- define "cfs-csi.identityVolume" -}}
- name: identity
  projected:
    sources:
      - serviceAccountToken: { audience: cfs, expirationSeconds: {{ (.Values.driver | default .Values).tokenSeconds | default 259200 | int }}, path: token }
      - configMap:
          name: {{ include "cfs-csi.authorityConfigMap" . | quote }}
          items: [{ key: authority, path: authority }]
          optional: true
{{- end }}

{{/*
Takes a list: the scope of a chart, and resources. The pod waits here until the ConfigMap exists.
The kubelet looks for a missing variable every 10 to 15 s, but for a missing volume ever more
seldom, up to 2 minutes. So the volume is optional, and the variable is not.
*/}}
{{- define "cfs-csi.awaitAuthority" -}}
initContainers:
  - name: await-authority
    {{- include "cfs-csi.image" (first .) | nindent 4 }}
    command: [sh, -c, "until [ -e /identity/authority ]; do sleep 0.2; done"]
    env:
      - name: AUTHORITY
        valueFrom: { configMapKeyRef: { name: {{ include "cfs-csi.authorityConfigMap" (first .) | quote }}, key: authority } }
    resources: {{ toJson (last .) }}
    securityContext:
      runAsUser: 9400
      {{- include "cfs-csi.confined" . | nindent 6 }}
    volumeMounts: [{ name: identity, mountPath: /identity, readOnly: true }]
{{- end }}

{{/* A restart does not help against servers that are away, so liveness asks only for the port. */}}
{{- define "cfs-csi.probes" -}}
ports: [{ name: metrics, containerPort: 9500 }]
startupProbe: { tcpSocket: { port: metrics }, periodSeconds: 2, failureThreshold: 150 }
livenessProbe: { tcpSocket: { port: metrics }, periodSeconds: 20, timeoutSeconds: 10, failureThreshold: 6 }
readinessProbe: { httpGet: { path: /healthz, port: metrics }, periodSeconds: 10, timeoutSeconds: 10 }
{{- end }}

{{/* Takes a list: the scope of a chart, a key of the values `apis`, an API, and a kind of it. */}}
{{- define "cfs-csi.hasApi" -}}
{{- $scope := first . }}
{{- $given := get (($scope.Values.driver | default $scope.Values).apis | default dict) (index . 1) }}
{{- $known := $scope.Capabilities.APIVersions }}
{{- if ternary $given ($known.Has (printf "%s/%s" (index . 2) (last .))) (kindIs "bool" $given) }}true{{ end }}
{{- end }}

{{/* These are not empty where the API exists. */}}
{{- define "cfs-csi.hasSnapshots" -}}
{{ include "cfs-csi.hasApi" (list . "snapshots" "snapshot.storage.k8s.io/v1" "VolumeSnapshotClass") }}
{{- end }}

{{- define "cfs-csi.hasMonitors" -}}
{{ include "cfs-csi.hasApi" (list . "monitors" "monitoring.coreos.com/v1" "PodMonitor") }}
{{- end }}

{{/* Takes the values `monitors`, and the job that the alerts of cfs expect. */}}
{{- define "cfs-csi.scrape" -}}
podMetricsEndpoints:
  - port: metrics
    relabelings:
      - { action: replace, targetLabel: job, replacement: {{ last . }} }
      - { action: replace, targetLabel: cluster, replacement: {{ quote (first .).cluster }} }
      - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
