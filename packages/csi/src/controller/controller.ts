/** The composition root of `cfs csi controller`. */
import { connectGateway } from "@cfs/client";
import { systemClock, systemRandom } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import type { ServerAddress } from "@cfs/rpc";
import { serveCsi } from "../csi-server.ts";
import { refusal } from "../status.ts";
import { ClusterLink } from "./cluster-link.ts";
import { controllerService } from "./controller-service.ts";
import { Layout } from "./layout.ts";
import { NodeSessions } from "./node-sessions.ts";
import { TreeSnapshots } from "./tree-snapshots.ts";
import { VolumeRecords } from "./volume-records.ts";
import { Volumes } from "./volumes.ts";

export interface ControllerOptions {
  readonly socketPath: string;
  readonly http: Address | null;
  readonly server: ServerAddress;
  /** The directory that has the certificates. */
  readonly home: string;
  /** A plain absolute path of at most 64 characters. It begins each id. */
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
  const stopping = new AbortController();
  const link = new ClusterLink(connected, stopping.signal, { clock: systemClock(), random: systemRandom() });
  const sessions = stack.adopt(new NodeSessions(link, logger, fenceAfterMs), (open) => open.close());
  const layout = new Layout(root);
  const parts = { link, layout, logger, records: new VolumeRecords(link, layout), snapshots: new TreeSnapshots(link, layout) };
  const volumes = stack.adopt(new Volumes(parts), (open) => open.close());
  stack.defer(() => stopping.abort(refusal("INTERRUPTED", "the controller stops", "try again")));
  await parts.records.folder();
  stack.use(await serveCsi({ socketPath, http, logger, services: { controller: controllerService({ ...parts, volumes, sessions }) } }));
  return stack.move();
}
