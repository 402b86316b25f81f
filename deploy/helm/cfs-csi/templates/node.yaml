{{- $state := printf "%s/plugins/cfs.csi" .Values.kubeletDir }}
{{- /* Apart from the state: a container that mounts a directory also holds the mounts below it. */}}
{{- $sockets := printf "%s/plugins/cfs.csi-socket" .Values.kubeletDir }}
{{- /* After --reuse-values the key can be missing. */}}
{{- $cache := .Values.node.cache | default dict }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "cfs-csi.metadata" (list . "node") | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "cfs-csi.selector" (list . "node") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cfs-csi.selector" (list . "node") | nindent 8 }}
    spec:
      serviceAccountName: {{ include "cfs-csi.name" . }}-node
      automountServiceAccountToken: false
      enableServiceLinks: false
      # After SIGTERM it waits up to an hour until a keeper holds its mount.
      terminationGracePeriodSeconds: 3720
      # A mount that cannot see its callers caches names only for seconds.
      hostPID: true
      {{- include "cfs-csi.placement" .Values.node | nindent 6 }}
      {{- include "cfs-csi.pullSecrets" . | nindent 6 }}
      {{- include "cfs-csi.awaitAuthority" (list . .Values.node.resources) | nindent 6 }}
      containers:
        - name: cfs
          {{- include "cfs-csi.image" . | nindent 10 }}
          args:
            - csi
            - node
            - --endpoint=unix:///csi/csi.sock
            - {{ printf "--server=%s" (include "cfs-csi.server" .) | quote }}
            - --node-id=$(NODE_NAME)
            - {{ printf "--state-dir=%s" $state | quote }}
            - --http=0.0.0.0:9500
            {{- if $cache.hostPath }}
            - --cache-dir=/cache
            {{- with $cache.size }}
            - --cache-size={{ . }}
            {{- end }}
            {{- if $cache.passthrough }}
            - --cache-passthrough
            {{- end }}
            {{- end }}
          env:
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: HOME, value: /var/lib/cfs }
            {{- if .Values.node.writeBehind }}
            # Not the flag, which an image of 0.5.0 would refuse.
            - { name: CFS_MOUNT_WRITE_BEHIND, value: "1" }
            {{- end }}
            {{- include "cfs-csi.addressEnv" . | nindent 12 }}
            {{- include "cfs-csi.identityEnv" . | nindent 12 }}
          {{- include "cfs-csi.probes" . | nindent 10 }}
          resources: {{ toJson .Values.node.resources }}
          securityContext: { privileged: true, runAsUser: 0, runAsGroup: 0 }
          volumeMounts:
            # It has the state directory. A second shared mount of that would double each mount.
            - { name: kubelet, mountPath: {{ quote .Values.kubeletDir }}, mountPropagation: Bidirectional }
            - { name: socket, mountPath: /csi }
            - { name: dev, mountPath: /dev }
            # The pod's own can be read only, and the mount raises its read-ahead there.
            - { name: sys, mountPath: /sys }
            - { name: home, mountPath: /var/lib/cfs }
            - { name: identity, mountPath: /identity, readOnly: true }
            {{- if $cache.hostPath }}
            - { name: cache, mountPath: /cache }
            {{- end }}
        {{- if .Values.sidecars.registrar.enabled }}
        - name: registrar
          image: {{ include "cfs-csi.sidecarImage" (list .Values.sidecars "registrar") }}
          args:
            - --csi-address=/csi/csi.sock
            - {{ printf "--kubelet-registration-path=%s/csi.sock" $sockets | quote }}
          resources: {{ toJson .Values.sidecars.resources }}
          securityContext:
            {{- include "cfs-csi.onHost" .Values | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: registration, mountPath: /registration }
        {{- end }}
      volumes:
        - { name: kubelet, hostPath: { path: {{ quote .Values.kubeletDir }}, type: Directory } }
        - { name: socket, hostPath: { path: {{ quote $sockets }}, type: DirectoryOrCreate } }
        - { name: registration, hostPath: { path: {{ printf "%s/plugins_registry" .Values.kubeletDir | quote }}, type: Directory } }
        - { name: dev, hostPath: { path: /dev, type: Directory } }
        - { name: sys, hostPath: { path: /sys, type: Directory } }
        # The next pod goes on with the sessions of this one, and needs its certificate for that.
        - { name: home, hostPath: { path: {{ printf "%s-home" $state | quote }}, type: DirectoryOrCreate } }
        {{- if $cache.hostPath }}
        - { name: cache, hostPath: { path: {{ quote $cache.hostPath }}, type: DirectoryOrCreate } }
        {{- end }}
        {{- include "cfs-csi.identityVolume" . | nindent 8 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "cfs-csi.metadata" (list . "keeper") | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "cfs-csi.selector" (list . "keeper") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cfs-csi.selector" (list . "keeper") | nindent 8 }}
    spec:
      serviceAccountName: {{ include "cfs-csi.name" . }}-keeper
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.keeper.terminationGracePeriodSeconds }}
      {{- include "cfs-csi.placement" .Values.node | nindent 6 }}
      {{- include "cfs-csi.pullSecrets" . | nindent 6 }}
      containers:
        # It has no probe, because no failed probe is worth the mounts that it holds.
        - name: cfs
          {{- include "cfs-csi.image" . | nindent 10 }}
          args:
            - csi
            - keeper
            - {{ printf "--state-dir=%s" $state | quote }}
          resources: {{ toJson .Values.keeper.resources }}
          securityContext: { privileged: true, runAsUser: 0, runAsGroup: 0 }
          volumeMounts:
            - { name: state, mountPath: {{ quote $state }}, mountPropagation: Bidirectional }
      volumes:
        - { name: state, hostPath: { path: {{ quote $state }}, type: DirectoryOrCreate } }
