/** `cfs agent`: the client behind the Python library, which starts it with a listening socket. */
import { fstatSync, ftruncateSync, rmSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { Settings } from "@cfs/agent";
import type { ConnectOptions } from "@cfs/library";
import type { Command } from "commander";
import { cacheOptionsOf, parseCacheSize } from "../input/cache-flags.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const [logFd, listenerFd] = [2, 3];
const logBytesMax = 1 << 20;
/** What the servers lack after that stays in /dev/shm for the next client. */
const closeTimeoutMs = 10_000;

function connectOptionsOf({ server, token, cacheDir, cacheSize }: Settings, ui: Ui): ConnectOptions {
  return {
    server,
    token,
    // A call of Python can make several changes. The agent waits once for all of them.
    writeBehind: true,
    name: `Python agent ${process.pid}`,
    cache: cacheOptionsOf({ cacheDir, cacheSize: cacheSize === undefined ? undefined : parseCacheSize(cacheSize) }, "cache_dir"),
    log(line) {
      if ((JSON.parse(line) as { level: string }).level === "info") return;
      if (fstatSync(logFd).size > logBytesMax) ftruncateSync(logFd);
      ui.stderr.write(`${line}\n`);
    },
  };
}

async function runAgent(socketPath: string, ui: Ui): Promise<never> {
  if (!fstatSync(listenerFd).isSocket())
    throw new UsageError("only the Python library starts this command", "in Python, open a URL such as cfs://HOST:9400/PATH");
  const [{ Agent }, { connect }] = await Promise.all([import("@cfs/agent"), import("@cfs/library")]);
  const agent = new Agent({
    listenerFd,
    socketPath,
    signal: ui.signal,
    connect: async (settings) => connect(connectOptionsOf(settings, ui)),
  });
  // The session would keep this process alive while its servers are away, and after a defect.
  try {
    await agent.run();
    if (fstatSync(logFd).size === 0) rmSync(`${socketPath}.log`, { force: true });
    await Promise.race([agent.close(), delay(closeTimeoutMs)]);
  } catch (reason) {
    ui.stderr.write(`${(reason as Error).stack}\n`);
    process.exit(1);
  }
  process.exit(0);
}

export function agentCommand(ui: Ui): Command {
  return newCommand({
    name: "agent",
    description: "serve the Python programs of one user; their library starts it",
    examples: [["cfs agent --socket /tmp/cfs-agent-1000/NAME", "as ps shows it; it ends after its last program"]],
  })
    .requiredOption("--socket <file>", "the Unix socket on which descriptor 3 listens", flag(parsePath))
    .action(({ socket }: { readonly socket: string }) => runAgent(socket, ui));
}
