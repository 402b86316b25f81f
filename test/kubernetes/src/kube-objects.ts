/** What a user of Kubernetes writes, in its shortest form. */

export function claim(name: string, size: string, more: object = {}): object {
  const spec = { storageClassName: "cfs", accessModes: ["ReadWriteMany"], resources: { requests: { storage: size } }, ...more };
  return { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name }, spec };
}

export interface PodOptions {
  readonly image: string;
  readonly claimName: string;
  /** Default: it waits. */
  readonly script?: string;
  /** Further fields of the mount at /data. */
  readonly mount?: object;
  /** The volume is the device /disk. The pod then runs as root, who owns that. */
  readonly isBlock?: boolean;
}

/** It runs as a user who owns nothing, and is never started again. */
export function pod(name: string, { image, claimName, script = "sleep infinity", mount = {}, isBlock = false }: PodOptions): object {
  const use = isBlock
    ? { volumeDevices: [{ name: "data", devicePath: "/disk" }], securityContext: { runAsUser: 0 } }
    : { volumeMounts: [{ name: "data", mountPath: "/data", ...mount }] };
  const spec = {
    restartPolicy: "Never",
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsUser: 1234, runAsGroup: 1234, fsGroup: 2000 },
    containers: [{ name, image, command: ["sh", "-c", script], ...use }],
    volumes: [{ name: "data", persistentVolumeClaim: { claimName } }],
  };
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec };
}

export function snapshot(name: string, claimName: string): object {
  const spec = { volumeSnapshotClassName: "cfs", source: { persistentVolumeClaimName: claimName } };
  return { apiVersion: "snapshot.storage.k8s.io/v1", kind: "VolumeSnapshot", metadata: { name }, spec };
}

/** A drive for a server. */
export function localVolume(name: string): object {
  const hostPath = { path: `/var/lib/drives/${name}`, type: "DirectoryOrCreate" };
  const spec = { storageClassName: "local", accessModes: ["ReadWriteOnce"], capacity: { storage: "100Gi" }, hostPath };
  return { apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec };
}
