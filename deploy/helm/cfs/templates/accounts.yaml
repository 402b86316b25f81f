{{- $name := include "cfs.name" . }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
rules:
  # Kubernetes cannot limit "create" to a name.
  - { apiGroups: [""], resources: [configmaps, secrets], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps, secrets], resourceNames: [{{ include "cfs-csi.authorityConfigMap" . }}], verbs: [get] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ include "cfs-csi.authorityConfigMap" . }}], verbs: [patch] }
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }} }
subjects: {{ $subjects }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-server
rules:
  - { nonResourceURLs: [/openid/v1/jwks], verbs: [get] }
  {{- if .Values.servers.zoneLabel }}
  - { apiGroups: [""], resources: [nodes], verbs: [get] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-server
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-server }
subjects: {{ $subjects }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cfs.metadata" (list . "gateway") | nindent 2 }}
automountServiceAccountToken: false
