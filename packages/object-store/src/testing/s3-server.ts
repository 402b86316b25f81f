/**
 * An S3 server for tests: s3rver in a process of its own, on loopback, with one bucket.
 *
 * s3rver is weaker than S3 in one way: an upload that breaks off can leave a part of the object.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { S3StoreOptions } from "../s3-store.ts";

const secret = "S3RVER";
const program = `
  const [directory, port, name] = process.argv.slice(1);
  const S3rver = require("s3rver");
  process.on("disconnect", () => process.exit());
  new S3rver({ directory, port: Number(port), address: "127.0.0.1", silent: true, configureBuckets: [{ name }] })
    .run()
    .then((address) => process.send(address.port));`;

export class S3Server {
  readonly bucket: string = "bucket";
  /** Gives a child process the credentials. */
  readonly env: Readonly<Record<string, string>> = { AWS_ACCESS_KEY_ID: secret, AWS_SECRET_ACCESS_KEY: secret };
  readonly #directory = mkdtempSync(join(tmpdir(), "cfs-s3-"));
  #port = 0;
  #child: ChildProcess | null = null;

  static async start(): Promise<S3Server> {
    const server = new S3Server();
    await server.restart();
    return server;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  options(prefix: string): S3StoreOptions {
    return { url: `s3://${this.bucket}/${prefix}`, endpoint: this.endpoint, credentials: { accessKeyId: secret, secretAccessKey: secret } };
  }

  /** The port and the objects stay the same. */
  async restart(): Promise<void> {
    await this.kill();
    // s3rver encrypts the tokens of its listings with DES.
    const args = ["--openssl-legacy-provider", "-e", program, this.#directory, String(this.#port), this.bucket];
    const child = spawn(process.execPath, args, { cwd: import.meta.dirname, stdio: ["ignore", "ignore", "ignore", "ipc"] });
    this.#child = child;
    this.#port = await new Promise<number>((resolve, reject) => {
      child.once("message", resolve).once("exit", (code) => reject(new Error(`s3rver ended with exit code ${code}`)));
    });
  }

  async kill(): Promise<void> {
    if (this.#child?.kill("SIGKILL") === true) await once(this.#child, "exit");
    this.#child = null;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
