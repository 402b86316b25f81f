/** The three services of CSI: the types of their handlers, and their codecs for grpc-js. */
import { fileURLToPath } from "node:url";
import type { UnaryMethod } from "@cfs/rpc";
import type { MethodDefinition } from "@grpc/grpc-js";
import protobuf from "protobufjs";
import type * as csi from "./generated/messages.ts";

export interface Call {
  /** Aborts when the caller gives up, or its deadline passes. */
  readonly signal: AbortSignal;
}

export type Handler<Request, Response> = (request: Request, call: Call) => Promise<Response>;

/**
 * A request has every field: a part that the caller left out is null, and any other field is empty,
 * zero or false.
 */
type Handlers<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends UnaryMethod<infer Request, infer Response> ? Handler<Request, Response> : never;
};

export type IdentityService = Handlers<csi.IdentityService>;
export type ControllerService = Handlers<csi.ControllerService>;
export type NodeService = Handlers<csi.NodeService>;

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
