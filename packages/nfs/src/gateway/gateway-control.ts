/**
 * How operators look into a running gateway. Commands use HTTP on a socket in the state directory,
 * which only its user can reach.
 */
import { chmod, open } from "node:fs/promises";
import { createServer } from "node:http";
import type { CacheStatus, SessionTroubles } from "@cfs/client";
import { CfsError } from "@cfs/core";
import { askJson, isNobodyThere, listenOn } from "@cfs/rpc";
import type { Endpoint } from "@cfs/rpc";
import type { NfsReport } from "../nfs-server.ts";
import type { PnfsReport } from "../v4/layouts.ts";
import type { GatewayConfig } from "./gateway-config.ts";

export interface GatewayReport extends NfsReport, SessionTroubles {
  readonly pid: number;
  readonly undurableBytes: number;
  /** A gateway of an earlier release lacks these three. */
  readonly service?: string | null;
  readonly pnfs?: PnfsReport | null;
  readonly cache?: CacheStatus | null;
}

export interface Controlled {
  report(): GatewayReport;
  disconnect(address: string): Promise<void>;
}

type Place = Pick<GatewayConfig, "stateDirectory" | "port">;

/** The path of a socket has at most 107 bytes, so it leads through a descriptor. */
function socketPath(directory: { readonly fd: number }, port: number): string {
  return `/proc/self/fd/${directory.fd}/control-${port}`;
}

async function serve(owner: AsyncDisposableStack, where: Endpoint, answer: (path: string) => Promise<string>): Promise<void> {
  const server = createServer(({ url = "" }, response) => {
    answer(url).then(
      (text) => response.end(text),
      () => response.destroy(),
    );
  });
  server.maxConnections = 32;
  await listenOn(server, where);
  owner.defer(() => server.close().closeAllConnections());
}

export async function serveControl(owner: AsyncDisposableStack, config: GatewayConfig, gateway: Controlled): Promise<void> {
  const path = socketPath(owner.use(await open(config.stateDirectory)), config.port);
  await serve(owner, { path }, async (url) => {
    const before = JSON.stringify(gateway.report());
    if (url !== "/") await gateway.disconnect(decodeURIComponent(url.slice(1)));
    return before;
  });
  await chmod(path, 0o600);
}

/** Returns the report, and then disconnects the client if one is named. Null if no gateway runs. */
export async function askGateway({ stateDirectory, port }: Place, disconnected = ""): Promise<GatewayReport | null> {
  try {
    await using directory = await open(stateDirectory);
    const path = socketPath(directory, port);
    return (await askJson({ path }, `/${encodeURIComponent(disconnected)}`, AbortSignal.timeout(20_000))) as GatewayReport;
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (isNobodyThere(cause)) return null;
    throw new CfsError("UNREACHABLE", `the gateway on port ${port} does not answer in ${stateDirectory} (${code})`, {
      cause,
      details: { next: "run this command as the user of the gateway, and read its log" },
    });
  }
}
