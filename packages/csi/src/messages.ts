/**
 * The messages of proto/csi.proto, as the server decodes them. A request has every field: a part
 * that the caller left out is null, and any other field is empty, zero or false.
 */

export type Strings = Readonly<Record<string, string>>;
export type Empty = Readonly<Record<string, never>>;
export type PluginServiceType = "UNKNOWN" | "CONTROLLER_SERVICE";
export type ExpansionType = "UNKNOWN" | "ONLINE" | "OFFLINE";
export type Mode =
  | "UNKNOWN"
  | "SINGLE_NODE_WRITER"
  | "SINGLE_NODE_READER_ONLY"
  | "MULTI_NODE_READER_ONLY"
  | "MULTI_NODE_SINGLE_WRITER"
  | "MULTI_NODE_MULTI_WRITER"
  | "SINGLE_NODE_SINGLE_WRITER"
  | "SINGLE_NODE_MULTI_WRITER";
export type ControllerRpcType =
  | "UNKNOWN"
  | "CREATE_DELETE_VOLUME"
  | "PUBLISH_UNPUBLISH_VOLUME"
  | "LIST_VOLUMES"
  | "GET_CAPACITY"
  | "CREATE_DELETE_SNAPSHOT"
  | "LIST_SNAPSHOTS"
  | "CLONE_VOLUME"
  | "PUBLISH_READONLY"
  | "EXPAND_VOLUME"
  | "LIST_VOLUMES_PUBLISHED_NODES"
  | "VOLUME_CONDITION"
  | "GET_VOLUME"
  | "SINGLE_NODE_MULTI_WRITER";
export type NodeRpcType =
  | "UNKNOWN"
  | "STAGE_UNSTAGE_VOLUME"
  | "GET_VOLUME_STATS"
  | "EXPAND_VOLUME"
  | "VOLUME_CONDITION"
  | "SINGLE_NODE_MULTI_WRITER"
  | "VOLUME_MOUNT_GROUP";
export type UsageUnit = "UNKNOWN" | "BYTES" | "INODES";

export interface BoolValue {
  readonly value: boolean;
}

export interface Timestamp {
  readonly seconds: number;
  readonly nanos: number;
}

export interface GetPluginInfoResponse {
  readonly name: string;
  readonly vendorVersion: string;
}

export interface GetPluginCapabilitiesResponse {
  readonly capabilities: readonly PluginCapability[];
}

export interface PluginCapability {
  readonly service: PluginService | null;
  readonly volumeExpansion: PluginExpansion | null;
}

export interface PluginService {
  readonly type: PluginServiceType;
}

export interface PluginExpansion {
  readonly type: ExpansionType;
}

export interface ProbeResponse {
  readonly ready: BoolValue | null;
}

export interface VolumeCapability {
  readonly block: Empty | null;
  readonly mount: MountVolume | null;
  readonly accessMode: AccessMode | null;
}

export interface MountVolume {
  readonly fsType: string;
  readonly mountFlags: readonly string[];
  readonly volumeMountGroup: string;
}

export interface AccessMode {
  readonly mode: Mode;
}

export interface CapacityRange {
  readonly requiredBytes: number;
  readonly limitBytes: number;
}

export interface VolumeContentSource {
  readonly snapshot: SnapshotSource | null;
  readonly volume: VolumeSource | null;
}

export interface SnapshotSource {
  readonly snapshotId: string;
}

export interface VolumeSource {
  readonly volumeId: string;
}

export interface Volume {
  readonly capacityBytes: number;
  readonly volumeId: string;
  readonly contentSource: VolumeContentSource | null;
}

export interface VolumeCondition {
  readonly abnormal: boolean;
  readonly message: string;
}

export interface VolumeStatus {
  readonly volumeCondition: VolumeCondition | null;
}

export interface VolumeEntry {
  readonly volume: Volume | null;
  readonly status: VolumeStatus | null;
}

export interface CreateVolumeRequest {
  readonly name: string;
  readonly capacityRange: CapacityRange | null;
  readonly volumeCapabilities: readonly VolumeCapability[];
  readonly parameters: Strings;
  readonly volumeContentSource: VolumeContentSource | null;
  readonly mutableParameters: Strings;
}

export interface CreateVolumeResponse {
  readonly volume: Volume | null;
}

export interface DeleteVolumeRequest {
  readonly volumeId: string;
}

export interface ControllerPublishVolumeRequest {
  readonly volumeId: string;
  readonly nodeId: string;
  readonly volumeCapability: VolumeCapability | null;
  readonly readonly: boolean;
  readonly volumeContext: Strings;
}

export interface ControllerPublishVolumeResponse {
  readonly publishContext: Strings;
}

export interface ControllerUnpublishVolumeRequest {
  readonly volumeId: string;
  readonly nodeId: string;
}

export interface ValidateVolumeCapabilitiesRequest {
  readonly volumeId: string;
  readonly volumeContext: Strings;
  readonly volumeCapabilities: readonly VolumeCapability[];
  readonly parameters: Strings;
}

export interface ValidateVolumeCapabilitiesResponse {
  readonly confirmed: Confirmed | null;
  readonly message: string;
}

export interface Confirmed {
  readonly volumeContext: Strings;
  readonly volumeCapabilities: readonly VolumeCapability[];
  readonly parameters: Strings;
}

export interface ListVolumesRequest {
  readonly maxEntries: number;
  readonly startingToken: string;
}

export interface ListVolumesResponse {
  readonly entries: readonly VolumeEntry[];
  readonly nextToken: string;
}

export interface ControllerGetVolumeRequest {
  readonly volumeId: string;
}

export interface GetCapacityRequest {
  readonly volumeCapabilities: readonly VolumeCapability[];
  readonly parameters: Strings;
}

export interface GetCapacityResponse {
  readonly availableCapacity: number;
}

export interface ControllerGetCapabilitiesResponse {
  readonly capabilities: readonly ControllerCapability[];
}

export interface ControllerCapability {
  readonly rpc: ControllerRpc | null;
}

export interface ControllerRpc {
  readonly type: ControllerRpcType;
}

export interface Snapshot {
  readonly sizeBytes: number;
  readonly snapshotId: string;
  readonly sourceVolumeId: string;
  readonly creationTime: Timestamp | null;
  readonly readyToUse: boolean;
}

export interface SnapshotEntry {
  readonly snapshot: Snapshot | null;
}

export interface CreateSnapshotRequest {
  readonly sourceVolumeId: string;
  readonly name: string;
  readonly parameters: Strings;
}

export interface DeleteSnapshotRequest {
  readonly snapshotId: string;
}

export interface ListSnapshotsRequest {
  readonly maxEntries: number;
  readonly startingToken: string;
  readonly sourceVolumeId: string;
  readonly snapshotId: string;
}

export interface ListSnapshotsResponse {
  readonly entries: readonly SnapshotEntry[];
  readonly nextToken: string;
}

export interface ControllerExpandVolumeRequest {
  readonly volumeId: string;
  readonly capacityRange: CapacityRange | null;
  readonly volumeCapability: VolumeCapability | null;
}

export interface ControllerExpandVolumeResponse {
  readonly capacityBytes: number;
  readonly nodeExpansionRequired: boolean;
}

export interface NodeStageVolumeRequest {
  readonly volumeId: string;
  readonly publishContext: Strings;
  readonly stagingTargetPath: string;
  readonly volumeCapability: VolumeCapability | null;
  readonly volumeContext: Strings;
}

export interface NodeUnstageVolumeRequest {
  readonly volumeId: string;
  readonly stagingTargetPath: string;
}

export interface NodePublishVolumeRequest {
  readonly volumeId: string;
  readonly publishContext: Strings;
  readonly stagingTargetPath: string;
  readonly targetPath: string;
  readonly volumeCapability: VolumeCapability | null;
  readonly readonly: boolean;
  readonly volumeContext: Strings;
}

export interface NodeUnpublishVolumeRequest {
  readonly volumeId: string;
  readonly targetPath: string;
}

export interface NodeGetVolumeStatsRequest {
  readonly volumeId: string;
  readonly volumePath: string;
  readonly stagingTargetPath: string;
}

export interface NodeGetVolumeStatsResponse {
  readonly usage: readonly VolumeUsage[];
  readonly volumeCondition: VolumeCondition | null;
}

export interface VolumeUsage {
  readonly available: number;
  readonly total: number;
  readonly used: number;
  readonly unit: UsageUnit;
}

export interface NodeExpandVolumeRequest {
  readonly volumeId: string;
  readonly volumePath: string;
  readonly capacityRange: CapacityRange | null;
  readonly stagingTargetPath: string;
  readonly volumeCapability: VolumeCapability | null;
}

export interface NodeExpandVolumeResponse {
  readonly capacityBytes: number;
}

export interface NodeGetCapabilitiesResponse {
  readonly capabilities: readonly NodeCapability[];
}

export interface NodeCapability {
  readonly rpc: NodeRpc | null;
}

export interface NodeRpc {
  readonly type: NodeRpcType;
}

export interface NodeGetInfoResponse {
  readonly nodeId: string;
  readonly maxVolumesPerNode: number;
}
