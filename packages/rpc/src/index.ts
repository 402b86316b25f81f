/** @cfs/rpc: the hot stream, unary gRPC, and the transport that tests use. */
export { NetworkTransport } from "./network-transport.ts";
export { TransportChoice, transportModes } from "./transport-choice.ts";
export type { ConnectionReport, TransportMode, TransportOptions, TransportUse } from "./transport-choice.ts";
export { isKernelTlsOn, kernelTlsCure } from "./kernel-tls.ts";
export { discardConnection, firstToConnect } from "./first-to-connect.ts";
export { Relay } from "./relay.ts";
export type { RelayReport } from "./relay.ts";
export type { Detour } from "./route.ts";
export { Routes } from "./routes.ts";
export { askJson, isListening, isNobodyThere, listenOn } from "./control-socket.ts";
export type { Endpoint } from "./control-socket.ts";
export { limits } from "./limits.ts";
export { RpcServer } from "./rpc-server.ts";
export { acceptFirstServer, acceptServerUsers, mustAcceptServer } from "./server-users.ts";
export type { Route } from "./rpc-server.ts";
export { addressOf, streamServices } from "./transport.ts";
export type {
  Address,
  Connection,
  Frame,
  Listener,
  PayloadPool,
  ReceivedFrame,
  ServerAddress,
  StreamService,
  Transport,
} from "./transport.ts";
export { clusterSecurity, tokenSecurity } from "./client-security.ts";
export type { ClientSecurity, Credentials, KnownPeer, ServerSecurity } from "./security.ts";
export type { PeerIdentity } from "@cfs/trust";
export { MemoryTransport } from "./memory-transport.ts";
export { localConnectName } from "./local-socket.ts";
export { pidSpace } from "./pid-space.ts";
export type { CallContext, Handlers, MessageCodec, Method, ServerStreamMethod, UnaryMethod } from "./service.ts";
export type { JsonObject, WireStruct } from "./struct-json.ts";
export { callUnary, UnaryClient } from "./unary-client.ts";
export { serveUnary } from "./unary-server.ts";
export { jsonOf, structOf } from "./struct-json.ts";
export { fabricVersion } from "./fabric/control-format.ts";
export type { LineageJudge } from "./shown-lineage.ts";
export { allowedLookup, linkLocalRefusal } from "./link-local.ts";
