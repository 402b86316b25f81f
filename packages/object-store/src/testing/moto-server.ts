/**
 * A second S3 server for tests: moto, which the set-up installs from PyPI. It has one bucket, keeps
 * its objects until it ends, and accepts any credentials.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";

const python = join(import.meta.dirname, "../../../../.toolchain/moto/bin/python");
const program = `
import os, sys
from moto.server import ThreadedMotoServer
server = ThreadedMotoServer("127.0.0.1", 0, False)
server.start()
os.write(1, str(server.get_host_and_port()[1]).encode())
sys.stdin.read()
os._exit(0)`;
import { once } from "node:events";
import { join } from "node:path";

export class MotoServer {
  readonly bucket: string = "bucket";
  readonly endpoint: string;
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess, port: string) {
    this.#child = child;
    this.endpoint = `http://127.0.0.1:${port}`;
  }

  static async start(): Promise<MotoServer> {
    const child = spawn(python, ["-c", program], { stdio: ["pipe", "pipe", "ignore"] });
    const port = await new Promise<Buffer>((resolve, reject) => {
      const fail = (cause: unknown): void => reject(new Error("moto did not start; npm test installs it", { cause }));
      child.once("error", fail).once("exit", fail).stdout.once("data", resolve);
    });
    const server = new MotoServer(child, port.toString());
    await (await fetch(`${server.endpoint}/${server.bucket}`, { method: "PUT" })).arrayBuffer();
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.kill("SIGKILL")) await once(this.#child, "exit");
  }
}
