/** The options that say where volumes are, for `cfs volume` and `cfs gateway nbd`. */
import { addAbortListener } from "node:events";
import { resolve } from "node:path";
import { type LogFields, silentLogger } from "@cfs/core";
import type { CallVerb, Endpoint, StoreChoice } from "@cfs/volumes/gateway";
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { flag, listenAt, parsePath, UsageError } from "../input/parse.ts";
import { fromNodeError } from "../node-error.ts";
import type { Ui } from "../output/output.ts";
import { parseBucket, parseEndpoint } from "../tier/tier-key.ts";

interface StoreFlags {
  readonly dir?: string;
  readonly s3?: string;
  readonly s3Endpoint?: string;
  readonly takeOver?: true;
  readonly api?: Endpoint;
}

export const nbdPort = 10809;
export const apiPort = 10810;
/** Longer than for a tier, whose address is also the name of its key file. */
const bucketLengthMax = 800;
export const storeFlags: readonly string[] = ["server", "token", "dir", "s3", "s3Endpoint", "takeOver"];

/** HOST, HOST:PORT, or the path of a Unix socket, which has a slash. */
export function endpointParser(port: number): (text: string) => Endpoint {
  return (given) => {
    const text = given.trim().replace(/^(?:http|nbd):\/\/([^/]*)\/?$/, "$1");
    if (text.includes("/")) return { path: resolve(parsePath(given)) };
    return listenAt({ host: "127.0.0.1", port })(text);
  };
}

export function withStoreOptions(command: Command): Command {
  return command
    .addOption(serverOption())
    .addOption(tokenOption())
    .addOption(
      new Option("--dir <directory>", "use the volumes of this directory, not those of a cluster")
        .argParser(flag(parsePath))
        .conflicts(["server", "token"]),
    )
    .option(
      "--s3 <url>",
      "keep the data in s3://BUCKET/PREFIX, and only a log in --dir, which remembers the bucket",
      flag((text) => parseBucket(text, bucketLengthMax)),
    )
    .option("--s3-endpoint <url>", "another S3 server than AWS", flag(parseEndpoint))
    .option("--take-over", "let an empty --dir take the volumes of the bucket from another directory");
}

export async function chosenStore(command: Command, ui: Ui, mayCreate: boolean): Promise<StoreChoice> {
  const { dir, s3, s3Endpoint, takeOver } = command.opts<StoreFlags>();
  if (s3 === undefined && (s3Endpoint ?? takeOver) !== undefined) throw new UsageError("--s3-endpoint and --take-over need --s3");
  if (s3 !== undefined && dir === undefined) throw new UsageError("--s3 needs a local directory for its log", "add --dir DIRECTORY");
  if (dir === undefined) {
    const server = await chosenServer(command, ui);
    return { server, home: await certificateHome(server, "files"), name: `${command.parent?.name()} ${command.name()}` };
  }
  const bucket = s3 === undefined ? null : { url: s3, endpoint: s3Endpoint };
  return { directory: resolve(dir), bucket, mayTakeOver: takeOver === true, mayCreate };
}

/** Closes the stack after `work`. The first failure is the one to report. */
export async function withStack<T>(work: (stack: AsyncDisposableStack) => Promise<T>): Promise<T> {
  try {
    await using stack = new AsyncDisposableStack();
    return await work(stack);
  } catch (reason) {
    let first = reason;
    while (first instanceof SuppressedError) first = first.suppressed;
    throw fromNodeError(first, `cannot use ${(first as NodeJS.ErrnoException).path ?? "a file"}`);
  }
}

export function withVolumes<T>(command: Command, ui: Ui, work: (call: CallVerb) => Promise<T>): Promise<T> {
  const warn = (message: string, fields?: LogFields): void => {
    if (!ui.isJson) ui.note(fields?.["reason"] === undefined ? message : `${message}: ${fields["reason"]}`);
  };
  return withStack(async (stack) => {
    stack.use(
      addAbortListener(ui.signal, () => warn("ending the current step; a second Ctrl-C stops at once, and you can repeat the command")),
    );
    const { api } = command.opts<StoreFlags>();
    const choice = api === undefined ? await chosenStore(command, ui, ["create", "import"].includes(command.name())) : { api };
    const { reachVolumes } = await import("@cfs/volumes/gateway");
    return work(await reachVolumes(stack, { ...silentLogger, warn, error: warn }, choice, ui.signal));
  });
}

/** A command of `cfs volume`. */
export function withVolumeOptions(command: Command): Command {
  const api = new Option("--api <address>", "use the volumes of the gateway whose API is there");
  return withStoreOptions(command).addOption(api.argParser(flag(endpointParser(apiPort))).conflicts([...storeFlags]));
}
