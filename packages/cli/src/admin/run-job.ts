/**
 * Runs a job that outlives the server that was asked. That server sees the job through each change
 * of the coordinator. If it is lost itself, the command gives the job to another one.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import { parseAddress, type ServerAddress } from "../input/parse.ts";
import { passingErrors } from "../output/follow-work.ts";
import type { Ui } from "../output/output.ts";
import { type AdminClient, withAdmin } from "./admin-client.ts";

/** So long after the loss of a server, the others may have no coordinator. */
const patienceMs = 60_000;
const retryMs = 500;

/**
 * `work` may run several times, and should go on from what it has seen. It gets the addresses of
 * all servers, for the calls that follow the job.
 */
export async function runJob<Result>(
  server: ServerAddress,
  ui: Pick<Ui, "signal" | "nowMs" | "note">,
  work: (admin: AdminClient, servers: ServerAddress) => Promise<Result>,
): Promise<Result> {
  let [servers, lostMs] = [server, Number.NEGATIVE_INFINITY];
  const isPassing = (reason: unknown): boolean => reason instanceof CfsError && passingErrors.has(reason.code) && !ui.signal.aborted;
  const attempt = async (admin: AdminClient): Promise<Result> => {
    const { nodes } = await admin.nodeList();
    const others = nodes.filter(({ isSelf }) => !isSelf).map(({ address }) => parseAddress(address));
    servers = { ...server, others: [...server.others, ...others, ...(others.length > 0 ? [parseAddress(admin.address)] : [])] };
    try {
      return await work(admin, servers);
    } catch (reason) {
      // It has answered before, so the usual advice on ports and certificates would mislead.
      if (others.length === 0 && reason instanceof CfsError && reason.text.includes("the connection was lost")) {
        const details = { next: "check that it runs, and repeat the command" };
        throw new CfsError(reason.code, `server ${admin.address} does not answer any more`, { cause: reason, details });
      }
      if (others.length > 0 && isPassing(reason) && (await admin.nodeList().then(() => false, isPassing))) {
        ui.note(`${admin.address} does not answer any more; another server goes on with this`);
        lostMs = ui.nowMs();
      }
      throw reason;
    }
  };
  for (; ; await delay(retryMs, undefined, { signal: ui.signal })) {
    try {
      return await withAdmin(servers, ui, attempt);
    } catch (reason) {
      // The coordinator may still run the job for the lost server.
      const isTaken = reason instanceof CfsError && reason.code === "BUSY";
      if (!(isPassing(reason) || isTaken) || ui.nowMs() - lostMs > patienceMs) throw reason;
    }
  }
}
