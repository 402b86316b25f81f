{{- $sidecars := .Values.sidecars }}
{{- $flags := dict "provisioner" (list "--extra-create-metadata") "resizer" (list "--handle-volume-inuse-error=false") }}
{{- /* A refused detach is repeated. By default the pause would grow to 5 minutes. */}}
{{- $_ := set $flags "attacher" (list "--retry-interval-max=30s") }}
{{- if include "cfs-csi.hasSnapshots" . }}
{{- $_ := set $flags "snapshotter" list }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "cfs-csi.metadata" (list . "controller") | nindent 2 }}
spec:
  # The leases of the sidecars keep an old and a new pod apart.
  replicas: 1
  selector:
    matchLabels:
      {{- include "cfs-csi.selector" (list . "controller") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cfs-csi.selector" (list . "controller") | nindent 8 }}
    spec:
      serviceAccountName: {{ include "cfs-csi.name" . }}-controller
      enableServiceLinks: false
      {{- include "cfs-csi.placement" .Values.controller | nindent 6 }}
      {{- include "cfs-csi.pullSecrets" . | nindent 6 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 9400
        runAsGroup: 9400
        seccompProfile: { type: RuntimeDefault }
      {{- include "cfs-csi.awaitAuthority" (list . .Values.controller.resources) | nindent 6 }}
      containers:
        - name: cfs
          {{- include "cfs-csi.image" . | nindent 10 }}
          args:
            - csi
            - controller
            - --endpoint=unix:///csi/csi.sock
            - {{ printf "--server=%s" (include "cfs-csi.server" .) | quote }}
            - {{ printf "--root=%s" .Values.root | quote }}
            - --fence-after={{ .Values.controller.fenceAfter }}
            - --http=0.0.0.0:9500
          env:
            - { name: HOME, value: /var/lib/cfs }
            {{- include "cfs-csi.addressEnv" . | nindent 12 }}
            {{- include "cfs-csi.identityEnv" . | nindent 12 }}
          {{- include "cfs-csi.probes" . | nindent 10 }}
          resources: {{ toJson .Values.controller.resources }}
          securityContext:
            {{- include "cfs-csi.confined" . | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: home, mountPath: /var/lib/cfs }
            - { name: tmp, mountPath: /tmp }
            - { name: identity, mountPath: /identity, readOnly: true }
        {{- range $name, $own := $flags }}
        {{- if (get $sidecars $name).enabled }}
        - name: {{ $name }}
          image: {{ include "cfs-csi.sidecarImage" (list $sidecars $name) }}
          args: {{ concat (list "--csi-address=/csi/csi.sock" "--leader-election" "--timeout=120s") $own | toJson }}
          resources: {{ toJson $sidecars.resources }}
          securityContext:
            {{- include "cfs-csi.confined" . | nindent 12 }}
          volumeMounts: [{ name: socket, mountPath: /csi }]
        {{- end }}
        {{- end }}
      volumes:
        - { name: socket, emptyDir: {} }
        - { name: home, emptyDir: { medium: Memory } }
        - { name: tmp, emptyDir: {} }
        {{- include "cfs-csi.identityVolume" . | nindent 8 }}
