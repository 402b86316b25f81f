/** `cfs csi controller` as a real process, and a stock gRPC client of it. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ControllerService, type CreateVolumeRequest, methodsOf, type Mode, type VolumeCapability } from "@cfs/csi";
import { type Cluster, programArguments, sourceArguments, tail } from "@cfs/testkit";
import { Client, credentials, status } from "@grpc/grpc-js";

type Loose<Value> = Value extends object ? { readonly [Field in keyof Value]?: Loose<Value[Field]> } : Value;
type Name = keyof ControllerService;
export type Request<Method extends Name> = Loose<Parameters<ControllerService[Method]>[0]>;
type Reply<Method extends Name> = Awaited<ReturnType<ControllerService[Method]>>;

type Bed = Pick<Cluster, "base" | "address" | "environment">;

const methods = methodsOf("Controller");

export function capability(type: "mount" | "block" = "mount", mode: Mode = "SINGLE_NODE_WRITER"): Loose<VolumeCapability> {
  return { [type]: {}, accessMode: { mode } };
}

export interface ControllerOptions {
  readonly name?: string;
  readonly flags?: readonly string[];
  /** It follows the orders of controller-steps.ts. */
  readonly hasSteps?: boolean;
}

export class TestController {
  readonly socketPath: string;
  readonly logPath: string;
  readonly #stepFile: string;
  readonly #cluster: Bed;
  readonly #options: ControllerOptions;
  #child: ChildProcess | null = null;

  constructor(cluster: Bed, options: ControllerOptions = {}) {
    const base = join(cluster.base, options.name ?? "controller");
    [this.socketPath, this.logPath, this.#stepFile] = [`${base}.sock`, `${base}.log`, `${base}.step`];
    [this.#cluster, this.#options] = [cluster, options];
  }

  get order(): string {
    return readFileSync(this.#stepFile, "utf8");
  }

  set order(text: string) {
    writeFileSync(this.#stepFile, text);
  }

  async start(): Promise<this> {
    const { flags = [], hasSteps = false } = this.#options;
    const words = ["csi", "controller", "--endpoint", `unix://${this.socketPath}`, "--server", this.#cluster.address, ...flags];
    const args = hasSteps
      ? ["--import", join(import.meta.dirname, "controller-steps.ts"), ...sourceArguments(words)]
      : programArguments(words);
    this.order = "";
    const [log, env] = [openSync(this.logPath, "a"), { ...this.#cluster.environment, CFS_TEST_STEP_FILE: this.#stepFile }];
    const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", log], env });
    closeSync(log);
    this.#child = child;
    await Promise.race([once(child.stdout ?? child, "data"), once(child, "exit")]);
    if (child.exitCode !== null) throw new Error(`the controller did not start:\n${tail(this.logPath, 20)}`);
    return this;
  }

  /** Resolves with the exit code. */
  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<number | null> {
    const child = this.#child;
    if (child?.exitCode === null && child.signalCode === null) {
      child.kill(signal);
      await once(child, "exit");
    }
    return child?.exitCode ?? null;
  }

  /** A failure reads `CODE: message`. */
  call<Method extends Name>(name: Method, request: Request<Method>, signal?: AbortSignal): Promise<Reply<Method>> {
    const { path, requestSerialize, responseDeserialize } = methods[name] as (typeof methods)[string];
    // A shared connection would pause after each kill.
    const client = new Client(`unix:${this.socketPath}`, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
    return new Promise<Reply<Method>>((resolve, reject) => {
      const call = client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request as object, (error, reply) => {
        if (error === null) resolve(reply as Reply<Method>);
        else reject(new Error(`${status[error.code]}: ${error.details}`));
      });
      signal?.addEventListener("abort", () => call.cancel());
    }).finally(() => client.close());
  }

  /** Resolves with the id. */
  async create(name: string, more: Loose<CreateVolumeRequest> = {}, signal?: AbortSignal): Promise<string> {
    const { volume } = await this.call("createVolume", { name, volumeCapabilities: [capability()], ...more }, signal);
    return volume?.volumeId ?? "";
  }

  async snapshot(name: string, sourceVolumeId: string): Promise<string> {
    return (await this.call("createSnapshot", { name, sourceVolumeId })).snapshot?.snapshotId ?? "";
  }
}

export const sized = (requiredBytes: number, limitBytes = 0): Request<"createVolume"> => ({ capacityRange: { requiredBytes, limitBytes } });
export const fromSnapshot = (snapshotId: string): Request<"createVolume"> => ({ volumeContentSource: { snapshot: { snapshotId } } });
export const fromVolume = (volumeId: string): Request<"createVolume"> => ({ volumeContentSource: { volume: { volumeId } } });
