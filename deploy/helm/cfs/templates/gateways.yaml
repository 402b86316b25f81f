{{- $ports := dict "s3" 9000 "nfs" 2049 }}
{{- range $kind, $port := $ports }}
{{- $gateway := get $.Values $kind }}
{{- if $gateway.enabled }}
{{- $args := list }}
{{- if eq $kind "s3" }}
{{- $args = list (printf "--root=%s" $gateway.root) }}
{{- if $gateway.tlsSecret }}
{{- $args = concat $args (list "--tls-cert=/tls/tls.crt" "--tls-key=/tls/tls.key") }}
{{- end }}
{{- else }}
{{- $args = list (printf "--path=%s" $gateway.path) "--name=/cfs" (printf "--squash=%s" $gateway.squash) "--no-portmapper" }}
{{- /* With a service, the cluster has the list of clients, and keeps their locks for the next pod. */}}
{{- if not (regexMatch "(^| )--service=" (join " " ($gateway.extraArgs | default list))) }}
{{- $args = append $args (printf "--service=%s-nfs" (include "cfs.name" $)) }}
{{- end }}
{{- /* Locks are kept for 120 s. Kubernetes would leave the pod on a lost node for 300 s. */}}
{{- $tolerations := $gateway.tolerations | default list }}
{{- range list "node.kubernetes.io/not-ready" "node.kubernetes.io/unreachable" }}
{{- if not (contains . (toJson $tolerations)) }}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10) }}
{{- end }}
{{- end }}
{{- $gateway = set (deepCopy $gateway) "tolerations" $tolerations }}
{{- range $gateway.allow }}
{{- $args = append $args (printf "--allow=%s" .) }}
{{- else }}
{{- fail "nobody could mount the NFS gateway; name the networks of its clients: --set nfs.allow={10.0.0.0/8}" }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cfs.metadata" (list $ $kind) | nindent 2 }}
spec:
  type: {{ $gateway.serviceType }}
  {{- if ne $gateway.serviceType "ClusterIP" }}
  # The gateway judges clients by their own addresses.
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "cfs.selector" (list $ $kind) | nindent 4 }}
  ports: [{ name: {{ $kind }}, port: {{ $port }} }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "cfs.metadata" (list $ $kind) | nindent 2 }}
spec:
  {{- if eq $kind "s3" }}
  replicas: {{ int $gateway.replicas }}
  {{- else }}
  replicas: 1
  # The next pod has its image and waits for the service before the old one stops.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  minReadySeconds: 5
  {{- end }}
  selector:
    matchLabels:
      {{- include "cfs.selector" (list $ $kind) | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cfs.selector" (list $ $kind) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "cfs.name" $ }}-gateway
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      {{- include "cfs-csi.placement" $gateway | nindent 6 }}
      {{- include "cfs-csi.pullSecrets" $ | nindent 6 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 9400
        runAsGroup: 9400
        seccompProfile: { type: RuntimeDefault }
      {{- include "cfs-csi.awaitAuthority" (list $ $gateway.resources) | nindent 6 }}
      containers:
        - name: cfs
          {{- include "cfs-csi.image" $ | nindent 10 }}
          args:
            - gateway
            - {{ $kind }}
            - --server={{ include "cfs-csi.server" $ }}
            - --listen=0.0.0.0:{{ $port }}
            - --http=0.0.0.0:9500
            {{- include "cfs.args" (concat $args ($gateway.extraArgs | default list)) | indent 12 }}
          env:
            - { name: HOME, value: /var/lib/cfs }
            {{- include "cfs-csi.addressEnv" . | nindent 12 }}
            {{- include "cfs-csi.identityEnv" $ | nindent 12 }}
          ports:
            - { name: {{ $kind }}, containerPort: {{ $port }} }
            - { name: metrics, containerPort: 9500 }
          {{- /* An NFS gateway that waits has not opened its own port yet. */}}
          readinessProbe: { tcpSocket: { port: {{ replace "nfs" "metrics" $kind }} }, periodSeconds: 5, timeoutSeconds: 10 }
          resources: {{ toJson $gateway.resources }}
          securityContext:
            {{- include "cfs-csi.confined" $ | nindent 12 }}
          volumeMounts:
            - { name: home, mountPath: /var/lib/cfs }
            - { name: tmp, mountPath: /tmp }
            - { name: identity, mountPath: /identity, readOnly: true }
            {{- if $gateway.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: home, emptyDir: { medium: Memory } }
        - { name: tmp, emptyDir: {} }
        {{- include "cfs-csi.identityVolume" $ | nindent 8 }}
        {{- with $gateway.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }} } }
        {{- end }}
{{- end }}
{{- end }}
