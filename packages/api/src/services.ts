/** The services of the .proto files as tables of methods, for servers and clients. */
import type protobuf from "protobufjs";
import type { AdminService, DashboardService, MaintenanceService, TrustService } from "./generated/messages.ts";
import { mustHaveFields } from "./json-fields.ts";
import { messageCodec, requestCodec } from "./message-codec.ts";
import { keyOf, loadProtoFiles } from "./proto-files.ts";

const definitions: protobuf.Namespace = loadProtoFiles();

function tableOf<Service>(name: string): Service {
  const methods = definitions.lookupService(name).methodsArray.map((method) => [
    keyOf(method),
    {
      kind: method.responseStream === true ? "serverStream" : "unary",
      path: `/cfs.v1.${name}/${method.name}`,
      request: requestCodec(definitions.lookupType(method.requestType)),
      reply: messageCodec(definitions.lookupType(method.responseType)),
    },
  ]);
  return Object.fromEntries(methods) as Service;
}

/** Throws INVALID unless JSON from outside has the fields of a request to the method at `path`. */
export function mustBeRequestOf(path: string, json: unknown): void {
  const { requestType } = definitions.lookup(path.replaceAll("/", ".")) as protobuf.Method;
  mustHaveFields(definitions.lookupType(requestType), json);
}

export const adminService: AdminService = tableOf("Admin");
export const adminCallNames: readonly (keyof AdminService)[] = Object.keys(adminService) as (keyof AdminService)[];
export const dashboardService: DashboardService = tableOf("Dashboard");
export const maintenanceService: MaintenanceService = tableOf("Maintenance");
export const trustService: TrustService = tableOf("Trust");
