{{/* What the templates of this chart share. The driver calls some of it with its own scope. */}}

{{- define "cfs.name" -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
{{- fail "the name of the release becomes a host name; use a letter, and then up to 39 letters, digits and dashes" }}
{{- end }}
{{- .Release.Name }}
{{- end }}

{{/* The name of the headless Service. Each server has a name below it. */}}
{{- define "cfs.domain" -}}
{{ include "cfs.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.global.clusterDomain }}
{{- end }}

{{/* One that answers is enough. The list is fixed, so that more servers restart no client. */}}
{{- define "cfs-csi.server" -}}
{{- if or .Values.server .Values.authority .Values.authorityConfigMap }}
{{- fail "the driver of this chart uses the servers of this chart; for other servers, install the chart cfs-csi" }}
{{- end }}
{{- with .Values.image }}
{{- if or (ne .repository "localhost/cfs") .tag .pullSecrets (ne .pullPolicy "IfNotPresent") }}
{{- fail "the driver has the image of the servers; set global.image instead of driver.image" }}
{{- end }}
{{- end }}
{{- range until 3 }}{{ if . }},{{ end }}{{ include "cfs.name" $ }}-{{ . }}.{{ include "cfs.domain" $ }}:9400{{ end }}
{{- end }}

{{/* The servers make it, so Helm never deletes it. The Secret has the same name. */}}
{{- define "cfs-csi.authorityConfigMap" -}}
{{ include "cfs.name" . }}-authority
{{- end }}

{{/* These take a list: the scope of the chart, and the name of a component. */}}
{{- define "cfs.selector" -}}
app.kubernetes.io/name: cfs
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "cfs.metadata" -}}
name: {{ printf "%s-%s" (include "cfs.name" (first .)) (last .) | trimSuffix "-server" | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "cfs.selector" . | nindent 2 }}
{{- end }}

{{/* The kubelet would replace $(NAME) in the text of a user. */}}
{{- define "cfs.args" -}}
{{- range . }}
- {{ replace "$" "$$" . | toJson }}
{{- end }}
{{- end }}

{{/* Takes the numbers of the drives. */}}
{{- define "cfs.volumeDevices" -}}
volumeDevices:
{{- range . }}
  - { name: device{{ . }}, devicePath: /dev/cfs/{{ . }} }
{{- end }}
{{- end }}
