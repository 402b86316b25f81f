/**
 * The second process of `cfs bench --transport`. It listens as a server does, and answers a frame
 * without a payload with a fragment, and any other one with an empty frame.
 */
import { X509Certificate } from "node:crypto";
import { guardExit } from "@cfs/native";
import { CfsError } from "@cfs/core";
import { type Connection, RpcServer, type ServerSecurity, TransportChoice } from "@cfs/rpc";
import { benchParts, cpuSeconds, Fragments, type PeerOrder, type PeerReply } from "./transport-parts.ts";

const pool = new Fragments();
let server: RpcServer | null = null;
let choice: TransportChoice | null = null;

function onConnection(connection: Connection): void {
  connection.onFrames = (frames) => {
    for (const { payload } of frames) {
      connection.send(pool.frame(payload.length === 0));
      if (payload.length > 0) pool.release(payload);
    }
  };
}

async function answer({ listen }: PeerOrder): Promise<PeerReply> {
  if (listen !== null) {
    const { credentials, options } = listen;
    const own = new X509Certificate(credentials.certificate).fingerprint256;
    const stranger = new CfsError("KEY_REJECTED", "this port belongs to a benchmark");
    const security: ServerSecurity = {
      credentials,
      meet: (shown) => ({ identity: null, refusal: () => (shown?.fingerprint256 === own ? null : stranger), farewell: () => null }),
      failed() {},
    };
    await server?.close();
    choice = await TransportChoice.open(benchParts, options);
    server = await RpcServer.listen(
      { ...benchParts, pool, security, choice },
      { host: "127.0.0.1", port: 0 },
      { onConnection, routes: [] },
    );
  }
  return { port: server?.address.port ?? 0, cpuSeconds: cpuSeconds(), use: choice?.reports[0] ?? null };
}

process.on("message", (order: PeerOrder) => void answer(order).then((reply) => process.send?.(reply)));
guardExit();
process.on("disconnect", () => process.exit(0));
