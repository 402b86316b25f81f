/** The session of a server's child process: an ordinary client with the server's certificate. */
import { connectGateway } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, defects, silentLogger, systemClock } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { endWith } from "@cfs/core/child";
import { clusterSecurity } from "@cfs/rpc";
import type { Entrance } from "./restorer-protocol.ts";

export function fail(reason: unknown): void {
  endWith(reason instanceof CfsError ? reason.text : String(reason instanceof Error ? reason.stack : reason));
}

export function endAtFirstDefect(): void {
  process.on("uncaughtException", fail);
  defects.onDefect = fail;
}

/** It asks `entrance` for each connection, because the server renews its certificate. */
export function connectOwnClient(name: string, entrance: () => Entrance, newClientId?: () => ClientId): Promise<ConnectedVfs> {
  const { listen, clusterId } = entrance();
  return connectGateway(silentLogger, {
    server: { host: ["0.0.0.0", "::"].includes(listen.host) ? "127.0.0.1" : listen.host, port: listen.port },
    home: "",
    nodeSecurity() {
      const { credentials } = entrance();
      return credentials && clusterSecurity(systemClock(), clusterId, credentials);
    },
    name,
    isRepeatable: true,
    isChild: true,
    newClientId,
    settings: { atime: "noatime" },
  });
}
