{{- $name := include "cfs.name" . }}
{{- $servers := .Values.servers }}
{{- $drives := until (int $servers.drives.count) }}
{{- $device := $servers.drives.device | default dict }}
{{- $devices := ternary $drives (list) ($device.enabled | default false) }}
{{- $deviceClass := $device.storageClassName | default $servers.drives.storageClassName | default "" }}
{{- $hasProfile := eq $servers.seccomp "profile" }}
{{- $profile := printf "cfs-%s.json" (.Files.Get "files/seccomp.json" | sha256sum | trunc 12) }}
{{- $accounts := printf "system:serviceaccount:%s" .Release.Namespace }}
{{- $driver := include "cfs-csi.name" . }}
{{- if and .Values.driver.storageClass.enabled (eq ($servers.drives.storageClassName | default "") .Values.driver.storageClass.name) }}
{{- fail "the servers cannot keep their drives in cfs itself; set servers.drives.storageClassName to a class of local volumes" }}
{{- end }}
{{- if and $devices .Values.driver.storageClass.enabled (eq $deviceClass .Values.driver.storageClass.name) }}
{{- fail "the servers cannot keep their devices in cfs itself; set servers.drives.device.storageClassName to a class of local volumes" }}
{{- end }}
{{- if and .Values.driver.storageClass.isDefault (not $servers.drives.storageClassName) }}
{{- fail "with cfs as the default class, new servers would claim their drives from it; set servers.drives.storageClassName" }}
{{- end }}
{{- $graceSeconds := $servers.terminationGracePeriodSeconds | default 2592000 | int }}
{{- /* The pods of 0.3.0 have 120 s, and then stop even if the cluster needs them. */}}
{{- if and .Release.IsUpgrade (gt $graceSeconds 120) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and (le (int .spec.template.spec.terminationGracePeriodSeconds) 120) (.status).readyReplicas (lt (int (.status).readyReplicas) (int .spec.replicas)) }}
{{- fail "a server is not ready, and this upgrade would stop another one; bring it back first, or accept an outage with --set servers.terminationGracePeriodSeconds=120, and set that to null afterwards" }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
spec:
  clusterIP: None
  # Servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "cfs.selector" (list . "server") | nindent 4 }}
  ports:
    - { name: cfs, port: 9400 }
    - { name: gossip, port: 9400, protocol: UDP }
    - { name: metrics, port: 9401 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "cfs.selector" (list . "server") | nindent 6 }}
{{- if $hasProfile }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cfs.metadata" (list . "seccomp") | nindent 2 }}
data:
  {{ $profile }}: {{ .Files.Get "files/seccomp.json" | toJson }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "cfs.metadata" (list . "server") | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ int $servers.replicas }}
  # No server gets ready without a majority. An update then ignores lower pods that are down.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels:
      {{- include "cfs.selector" (list . "server") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cfs.selector" (list . "server") | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: cfs
    spec:
      serviceAccountName: {{ quote $name }}
      enableServiceLinks: false
      # A server that is told to stop goes on while the cluster cannot do without it.
      terminationGracePeriodSeconds: {{ $graceSeconds }}
      {{- include "cfs-csi.placement" $servers | nindent 6 }}
      {{- include "cfs-csi.pullSecrets" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- $own := dict "matchLabels" (include "cfs.selector" (list . "server") | fromYaml) }}
          {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $own }}
          {{- $wishes := list }}
          {{- if eq $servers.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
          {{- else }}
          {{- $wishes = append $wishes (dict "weight" 100 "podAffinityTerm" $apart) }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution: {{ toJson $wishes }}
      {{- with $servers.zoneLabel }}
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: {{ quote . }}, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $own }} }
      {{- end }}
      securityContext:
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # Not fsGroup: it would visit all files, and open the keys among them to the group.
        - name: own-drives
          {{- include "cfs-csi.image" . | nindent 10 }}
          command: [install, -d, -o, "9400", -g, "9400", -m, "700", /run/cfs{{ range $drives }}, /srv/cfs/{{ . }}, /srv/cfs/{{ . }}/drive{{ end }}]
          resources: {{ toJson $servers.resources }}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [CHOWN, FOWNER, DAC_OVERRIDE] }
          volumeMounts:
            - { name: run, mountPath: /run/cfs }
            {{- range $drives }}
            - { name: drive{{ . }}, mountPath: /srv/cfs/{{ . }} }
            {{- end }}
        {{- if $devices }}
        # The runtime gives each container a node of its own, which belongs to root. So the server
        # gets a copy of the node. cp -a does not open the device.
        - name: own-devices
          {{- include "cfs-csi.image" . | nindent 10 }}
          command: [sh, -ec, "cp -a --remove-destination /dev/cfs/* /devices; chown -h 9400:9400 /devices/*; chmod 600 /devices/*"]
          resources: {{ toJson $servers.resources }}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [CHOWN, FOWNER, MKNOD] }
          volumeMounts:
            - { name: devices, mountPath: /devices }
          {{- include "cfs.volumeDevices" $devices | nindent 10 }}
        {{- end }}
        {{- if $hasProfile }}
        - name: copy-profile
          {{- include "cfs-csi.image" . | nindent 10 }}
          command: [cp, /profile/{{ $profile }}, /seccomp/{{ $profile }}]
          resources: {{ toJson $servers.resources }}
          securityContext:
            {{- include "cfs-csi.onHost" .Values.driver | nindent 12 }}
          volumeMounts:
            - { name: profile, mountPath: /profile }
            - { name: seccomp, mountPath: /seccomp }
        {{- end }}
      containers:
        - name: cfs
          {{- include "cfs-csi.image" . | nindent 10 }}
          args:
            - kubernetes
            - server
            {{- range $drives }}
            - --data=/srv/cfs/{{ . }}/drive
            {{- end }}
            {{- range $devices }}
            - --device=/devices/{{ . }}
            {{- end }}
            - --listen=0.0.0.0:9400
            - --advertise=$(POD_NAME).{{ include "cfs.domain" . }}:9400
            - --http=0.0.0.0:9401
            - --probes=0.0.0.0:9402
            - --stateful-set={{ $name }}
            - --objects={{ include "cfs-csi.authorityConfigMap" . }}
            - --identity-token=/identity/token
            - --node-name=$(NODE_NAME)
            {{- with $servers.zoneLabel }}
            - {{ printf "--zone-label=%s" . | quote }}
            {{- end }}
            - {{ printf "--maintenance=%s" $servers.maintenance | quote }}
            - {{ printf "--allow=%s:%s-controller=root,manage:%s" $accounts $driver .Values.driver.root | quote }}
            - --allow={{ $accounts }}:{{ $driver }}-node=root
            # Also without gateways, so that a new gateway restarts no server.
            - --allow={{ $accounts }}:{{ $name }}-gateway=root
            {{- with $servers.memory }}
            - {{ printf "--memory=%s" . | quote }}
            {{- end }}
            {{- include "cfs.args" $servers.extraArgs | indent 12 }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: CFS_MEMORY_REQUEST, valueFrom: { resourceFieldRef: { resource: requests.memory, divisor: "1" } } }
            {{- include "cfs-csi.addressEnv" . | nindent 12 }}
            {{- if $servers.holdUpgrade }}
            # Not the flag, which an image of 0.3.0 would refuse.
            - { name: CFS_HOLD_UPGRADE, value: "1" }
            {{- end }}
            # In memory, so that no drive has the secret of the authority.
            - { name: HOME, value: /run/cfs }
          ports:
            - { name: cfs, containerPort: 9400 }
            - { name: gossip, containerPort: 9400, protocol: UDP }
            - { name: metrics, containerPort: 9401 }
            - { name: probes, containerPort: 9402 }
          startupProbe: { httpGet: { path: /live, port: probes }, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 150 }
          livenessProbe: { httpGet: { path: /live, port: probes }, periodSeconds: 30, timeoutSeconds: 30, failureThreshold: 10 }
          readinessProbe: { httpGet: { path: /ready, port: probes }, periodSeconds: 3, timeoutSeconds: 10 }
          resources: {{ toJson $servers.resources }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 9400
            runAsGroup: 9400
            {{- include "cfs-csi.confined" . | nindent 12 }}
            seccompProfile: {{ ternary (dict "type" "Localhost" "localhostProfile" $profile) (dict "type" $servers.seccomp) $hasProfile | toJson }}
          volumeMounts:
            - { name: run, mountPath: /run/cfs }
            - { name: tmp, mountPath: /tmp }
            - { name: identity, mountPath: /identity, readOnly: true }
            {{- range $drives }}
            - { name: drive{{ . }}, mountPath: /srv/cfs/{{ . }} }
            {{- end }}
          {{- if $devices }}
            - { name: devices, mountPath: /devices, readOnly: true }
          # Only this lets the container open the devices, also by the copies of their nodes.
          {{- include "cfs.volumeDevices" $devices | nindent 10 }}
          {{- end }}
      volumes:
        - { name: run, emptyDir: { medium: Memory } }
        - { name: tmp, emptyDir: {} }
        {{- if $devices }}
        - { name: devices, emptyDir: { medium: Memory } }
        {{- end }}
        - name: identity
          projected:
            sources: [{ serviceAccountToken: { audience: cfs, expirationSeconds: 3600, path: token } }]
        {{- if $hasProfile }}
        - { name: profile, configMap: { name: {{ $name }}-seccomp } }
        - { name: seccomp, hostPath: { path: {{ printf "%s/seccomp" .Values.driver.kubeletDir | quote }}, type: DirectoryOrCreate } }
        {{- end }}
  volumeClaimTemplates:
    {{- range $drives }}
    - metadata: { name: drive{{ . }} }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $servers.drives.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ quote $servers.drives.size }} } }
    {{- end }}
    {{- range $devices }}
    - metadata: { name: device{{ . }} }
      spec:
        accessModes: [ReadWriteOnce]
        volumeMode: Block
        {{- with $deviceClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ required "set servers.drives.device.size" $device.size | quote }} } }
    {{- end }}
