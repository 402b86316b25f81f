/** How `cfs volume` reaches volumes: by itself, or through the API of the gateway that has them. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { askJson, mustAcceptServer } from "@cfs/rpc";
import { volumeVerbs } from "../api/verbs.ts";
import type { CallVerb, Failure } from "../api/verbs.ts";
import type { StoreChoice } from "./backends.ts";
import { endpointText, listen, nbdUri } from "./listen.ts";
import type { Endpoint } from "./listen.ts";
import { serveNbd } from "./nbd-gateway.ts";
import { openWhenFree } from "./open-when-free.ts";
import { socketOf } from "./volume-directory.ts";
import type { DirectoryChoice } from "./volume-directory.ts";

/** Each user can listen on a free port, and would then get the images of an import. */
async function askAccepted(endpoint: Endpoint, path: string, signal: AbortSignal, fields?: object): Promise<unknown> {
  const socket = connect(endpoint);
  try {
    await once(socket, "connect", { signal });
    // An error meanwhile also ends the request.
    await mustAcceptServer(
      socket.on("error", () => socket.destroy()),
      endpointText(endpoint),
    );
    return await askJson(socket, path, signal, fields);
  } finally {
    socket.destroy();
  }
}

function throughApi(ask: typeof askAccepted, endpoint: Endpoint, signal: AbortSignal): CallVerb {
  return async (verb, fields) => {
    let result: Partial<Failure>;
    try {
      result = (await ask(endpoint, `/v1/${verb}`, signal, fields)) as Partial<Failure>;
    } catch (cause) {
      signal.throwIfAborted();
      if (cause instanceof CfsError) throw cause;
      throw new CfsError(
        "UNREACHABLE",
        `the API of the gateway at ${endpointText(endpoint)} does not answer (${(cause as Error).message})`,
        {
          details: { next: "check that cfs gateway nbd runs, and compare its --api" },
        },
      );
    }
    if (result.error === undefined) return result as never;
    const { code, message, next } = result.error;
    throw new CfsError(code, message, { details: next === undefined ? {} : { next } });
  };
}

/** `stack` closes all that this opens. */
export async function reachVolumes(
  stack: AsyncDisposableStack,
  logger: Logger,
  choice: StoreChoice | { readonly api: Endpoint },
  signal: AbortSignal,
): Promise<CallVerb> {
  if ("api" in choice) return throughApi(askAccepted, choice.api, signal);
  const volumes = await openWhenFree(stack, logger, choice, signal);
  if (volumes instanceof Error) return throughApi(askJson, socketOf((choice as DirectoryChoice).directory, "api"), signal);
  let socket: Endpoint | null = null;
  const call = volumeVerbs(volumes, (exportName) => nbdUri(socket as Endpoint, exportName));
  return async (verb, fields) => {
    // Import and export need a gateway, so this process becomes one for itself.
    if (verb === "locate" && socket === null) {
      const directory = stack.adopt(mkdtempSync(join(tmpdir(), "cfs-nbd-")), (path) => rmSync(path, { recursive: true, force: true }));
      socket = socketOf(directory, "nbd");
      await listen(serveNbd(stack, volumes).newListener(null), socket, logger);
    }
    return call(verb, fields);
  };
}
