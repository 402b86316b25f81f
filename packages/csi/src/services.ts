/** The three services of CSI: the types of their handlers, and their codecs for grpc-js. */
import { fileURLToPath } from "node:url";
import type { MethodDefinition } from "@grpc/grpc-js";
import protobuf from "protobufjs";
import type * as csi from "./messages.ts";

export interface Call {
  /** Aborts when the caller gives up, or its deadline passes. */
  readonly signal: AbortSignal;
}

export type Handler<Request, Response> = (request: Request, call: Call) => Promise<Response>;

export interface IdentityService {
  readonly getPluginInfo: Handler<csi.Empty, csi.GetPluginInfoResponse>;
  readonly getPluginCapabilities: Handler<csi.Empty, csi.GetPluginCapabilitiesResponse>;
  readonly probe: Handler<csi.Empty, csi.ProbeResponse>;
}

export interface ControllerService {
  readonly createVolume: Handler<csi.CreateVolumeRequest, csi.CreateVolumeResponse>;
  readonly deleteVolume: Handler<csi.DeleteVolumeRequest, csi.Empty>;
  readonly controllerPublishVolume: Handler<csi.ControllerPublishVolumeRequest, csi.ControllerPublishVolumeResponse>;
  readonly controllerUnpublishVolume: Handler<csi.ControllerUnpublishVolumeRequest, csi.Empty>;
  readonly validateVolumeCapabilities: Handler<csi.ValidateVolumeCapabilitiesRequest, csi.ValidateVolumeCapabilitiesResponse>;
  readonly listVolumes: Handler<csi.ListVolumesRequest, csi.ListVolumesResponse>;
  readonly getCapacity: Handler<csi.GetCapacityRequest, csi.GetCapacityResponse>;
  readonly controllerGetCapabilities: Handler<csi.Empty, csi.ControllerGetCapabilitiesResponse>;
  readonly createSnapshot: Handler<csi.CreateSnapshotRequest, csi.SnapshotEntry>;
  readonly deleteSnapshot: Handler<csi.DeleteSnapshotRequest, csi.Empty>;
  readonly listSnapshots: Handler<csi.ListSnapshotsRequest, csi.ListSnapshotsResponse>;
  readonly controllerExpandVolume: Handler<csi.ControllerExpandVolumeRequest, csi.ControllerExpandVolumeResponse>;
  readonly controllerGetVolume: Handler<csi.ControllerGetVolumeRequest, csi.VolumeEntry>;
}

export interface NodeService {
  readonly nodeStageVolume: Handler<csi.NodeStageVolumeRequest, csi.Empty>;
  readonly nodeUnstageVolume: Handler<csi.NodeUnstageVolumeRequest, csi.Empty>;
  readonly nodePublishVolume: Handler<csi.NodePublishVolumeRequest, csi.Empty>;
  readonly nodeUnpublishVolume: Handler<csi.NodeUnpublishVolumeRequest, csi.Empty>;
  readonly nodeGetVolumeStats: Handler<csi.NodeGetVolumeStatsRequest, csi.NodeGetVolumeStatsResponse>;
  readonly nodeExpandVolume: Handler<csi.NodeExpandVolumeRequest, csi.NodeExpandVolumeResponse>;
  readonly nodeGetCapabilities: Handler<csi.Empty, csi.NodeGetCapabilitiesResponse>;
  readonly nodeGetInfo: Handler<csi.Empty, csi.NodeGetInfoResponse>;
}

export type ServiceName = "Identity" | "Controller" | "Node";
export type Methods = Readonly<Record<string, MethodDefinition<object, object>>>;

const protoFile = new URL("../proto/csi.proto", import.meta.url);
const decoding: protobuf.IConversionOptions = { longs: Number, enums: String, defaults: true };

function encoder(type: protobuf.Type): (message: object) => Buffer {
  return (message) => Buffer.from(type.encode(type.fromObject(message)).finish());
}

function decoder(type: protobuf.Type): (bytes: Buffer) => object {
  return (bytes) => type.toObject(type.decode(bytes), decoding);
}

/** By the names of the handlers: `createVolume` for CreateVolume. */
export function methodsOf(name: ServiceName): Methods {
  const root = protobuf.loadSync(fileURLToPath(protoFile));
  const entries = root.lookupService(`csi.v1.${name}`).methodsArray.map((method) => {
    const [request, response] = [root.lookupType(method.requestType), root.lookupType(method.responseType)];
    const definition: MethodDefinition<object, object> = {
      path: `/csi.v1.${name}/${method.name}`,
      requestStream: false,
      responseStream: false,
      requestSerialize: encoder(request),
      requestDeserialize: decoder(request),
      responseSerialize: encoder(response),
      responseDeserialize: decoder(response),
    };
    return [method.name.charAt(0).toLowerCase() + method.name.slice(1), definition] as const;
  });
  return Object.fromEntries(entries);
}
