/**
 * cfs.v1.Maintenance in TypeScript. proto/maintenance.proto explains the methods and the fields.
 */
import type { ConnectionReport, RelayReport, UnaryMethod } from "@cfs/rpc";
import type { Drive, DriveAddRequest, DriveReply } from "./admin-service.ts";
import { messageCodec } from "./schema.ts";

export interface DriveErrors {
  readonly driveId: string;
  readonly readErrors: number;
  readonly checksumErrors: number;
}

export interface ReportRequest {
  readonly leavingIds: readonly string[];
  readonly removedIds: readonly string[];
  readonly errors: readonly DriveErrors[];
  readonly mustMeasure: boolean;
  readonly connectionsMax: number;
}

export interface ReportReply {
  readonly drives: readonly Drive[];
  readonly releasedIds: readonly string[];
  readonly stateCopies: number;
  readonly stateCopiesWanted: number;
  readonly silentMs: number;
  readonly journalBytes: number;
  readonly stateBytes: number;
  readonly isAuthorityLocked: boolean;
  readonly connections: readonly ConnectionReport[];
  readonly connectionCount: number;
  readonly relayed: readonly RelayReport[];
}

interface Place {
  readonly drive: number;
  readonly container: number;
  readonly offsetBytes: number;
}

export interface RebuildRequest {
  readonly term: number;
  readonly segment: number;
  readonly generation: number;
  readonly k: number;
  readonly fragmentBytes: number;
  readonly places: readonly Place[];
  readonly fragment: number;
  readonly to: number;
  readonly drives: readonly { readonly index: number; readonly id: string; readonly node: number }[];
}

export interface MaintenanceService {
  readonly report: UnaryMethod<ReportRequest, ReportReply>;
  readonly openDrive: UnaryMethod<DriveAddRequest, DriveReply>;
  readonly rebuild: UnaryMethod<RebuildRequest, Place>;
}

function method<Request extends object, Reply extends object>(name: string, request: string, reply: string): UnaryMethod<Request, Reply> {
  return {
    kind: "unary",
    path: `/cfs.v1.Maintenance/${name}`,
    request: messageCodec(`cfs.v1.${request}`),
    reply: messageCodec(`cfs.v1.${reply}`),
  };
}

export const maintenanceService: MaintenanceService = {
  report: method("Report", "ReportRequest", "ReportReply"),
  openDrive: method("OpenDrive", "DriveAddRequest", "DriveReply"),
  rebuild: method("Rebuild", "RebuildRequest", "Place"),
};
