/** What `cfs gateway s3` does. Only that command loads this file. */
import { once } from "node:events";
import { homedir } from "node:os";
import { jsonLogger, shownText } from "@cfs/core";
import type { LogLevel } from "@cfs/core";
import { startS3Gateway } from "@cfs/s3/gateway";
import { isLoopback } from "@cfs/trust";
import { type CacheFlags, cacheOptionsOf } from "../input/cache-flags.ts";
import type { HttpFlags } from "../input/http-option.ts";
import { formatAddress } from "../input/parse.ts";
import type { Address, ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";

export interface S3Flags extends CacheFlags, HttpFlags {
  readonly listen: Address;
  readonly root: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly domain?: readonly string[];
  readonly region: string;
  readonly webhooks?: string;
  readonly stopTimeout?: number;
  readonly logLevel: LogLevel;
}

export async function serve(server: ServerAddress, flags: S3Flags, ui: Ui): Promise<void> {
  const { listen, root, region, tlsCert, tlsKey, domain: domains = [], http: metrics = null, stopTimeout: stopMs = 30_000 } = flags;
  const logger = jsonLogger((line) => ui.stderr.write(line), flags.logLevel);
  const tls = tlsCert === undefined || tlsKey === undefined ? null : { certificatePath: tlsCert, keyPath: tlsKey };
  // The timers of the gateway do not keep the process alive while it waits for a server.
  using _alive = setInterval(() => undefined, stopMs);
  const config = {
    server,
    home: homedir(),
    listen,
    root,
    region,
    domains,
    tls,
    metrics,
    cache: cacheOptionsOf(flags),
    webhooksPath: flags.webhooks ?? null,
    graceMs: stopMs / 2,
  };
  const gateway = await startS3Gateway(config, logger);
  const url = `${tls === null ? "http" : "https"}://${formatAddress(listen)}`;
  ui.result({ pid: process.pid, ...listen, url, root, keyCount: gateway.keyCount }, () => {
    ui.print(`serving the directories in ${shownText(root)} as buckets at ${url}`);
    if (gateway.keyCount === 0) ui.note("clients need an access key: cfs admin key create --user $USER");
  });
  if (tls === null && !isLoopback(listen.host))
    logger.warn("others on the network can read all objects that pass", { next: "use --tls-cert and --tls-key, or a proxy with TLS" });
  if (!ui.signal.aborted) await once(ui.signal, "abort");
  logger.info("stopping");
  using _limit = setTimeout(() => {
    logger.error("stopping without the cluster; all that was acknowledged is safe", { waitedMs: stopMs });
    process.exit(1);
  }, stopMs);
  await gateway[Symbol.asyncDispose]();
}
