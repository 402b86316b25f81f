/** The composition root of `cfs csi controller`. */
import { connectGateway } from "@cfs/client";
import { systemClock, systemRandom } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import type { ServerAddress } from "@cfs/rpc";
import type { Volumes } from "@cfs/volumes";
import { serveCsi } from "../csi-server.ts";
import { refusal } from "../status.ts";
import { BlockVolumes } from "./block-volumes.ts";
import { ClusterLink } from "./cluster-link.ts";
import { controllerService } from "./controller-service.ts";
import { DirectoryVolumes } from "./directory-volumes.ts";
import { NodeSessions } from "./node-sessions.ts";

export interface ControllerOptions {
  readonly socketPath: string;
  readonly http: Address | null;
  readonly server: ServerAddress;
  /** The directory that has the certificates. */
  readonly home: string;
  /** A plain absolute path of at most 64 characters, so that each id fits into 128 bytes. */
  readonly root: string;
  /** A detach evicts a node that has been silent for so long. */
  readonly fenceAfterMs: number;
}

const sessionName = "CSI controller";

export async function startController(
  logger: Logger,
  { socketPath, http, server, home, root, fenceAfterMs }: ControllerOptions,
): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  // Kubernetes repeats what a killed controller had begun, so no later process sends its changes.
  const session = { server, home, name: sessionName, isRepeatable: true, settings: { atime: "noatime" } } as const;
  const connected = stack.adopt(await connectGateway(logger, session), (open) => open.close());
  if (!connected.mayBeRoot)
    throw refusal("ACCESS_DENIED", "the certificate of the controller lacks the grant root", `give it the grants root and manage:${root}`);
  const blockSession = stack.use(new AsyncDisposableStack());
  const openBlocks = async (): Promise<Volumes> => {
    const { openVolumes } = await import("@cfs/volumes/gateway");
    await using attempt = new AsyncDisposableStack();
    const volumes = await openVolumes(attempt, logger, { server, home, name: `${sessionName}, block volumes` });
    blockSession.use(attempt.move());
    return volumes;
  };
  const stopping = new AbortController();
  const link = new ClusterLink(connected, stopping.signal, { clock: systemClock(), random: systemRandom() });
  const sessions = stack.adopt(new NodeSessions(link, logger, fenceAfterMs), (open) => open.close());
  const directory = stack.adopt(new DirectoryVolumes(link, root, logger, sessions), (volumes) => volumes.close());
  stack.defer(() => stopping.abort(refusal("INTERRUPTED", "the controller stops", "try again")));
  await directory.records.folder();
  const kinds = { directory, block: new BlockVolumes(link, root, openBlocks) };
  stack.use(await serveCsi({ socketPath, http, logger, services: { controller: controllerService({ link, root, kinds }) } }));
  return stack.move();
}
