/** Runs qemu-img, which reads and writes the image formats and speaks NBD. */
import { execFile } from "node:child_process";
import { statSync } from "node:fs";
import { CfsError } from "@cfs/core";
import type { Endpoint } from "./listen.ts";

export type ImageFormat = "raw" | "qcow2";
/** The options of qemu that name an image. */
export type QemuImage = Readonly<Record<string, unknown>>;

export interface ImageFacts {
  readonly format: string;
  readonly "virtual-size": number;
  readonly "backing-filename"?: string;
  readonly "format-specific"?: { readonly data?: { readonly "data-file"?: string } };
}

export function qemuImg(args: readonly string[], signal: AbortSignal): Promise<string> {
  return run(args, signal, false);
}

/**
 * Copies into an image of zeros. The caller must flush the target, because qemu-img ignores errors
 * at its end. If it cannot write the tables of a qcow2 image there, it only prints a message.
 */
export async function convert(source: string, target: string, signal: AbortSignal): Promise<void> {
  await run(["convert", "-n", "--target-is-zero", "-t", "writeback", "-W", "-m", "16", source, target], signal, true);
}

function run(args: readonly string[], signal: AbortSignal, mustBeSilent: boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile("qemu-img", args, { signal, maxBuffer: 500 << 20, env: { ...process.env, LC_ALL: "C" } }, (error, stdout, stderr) => {
      if (error === null && !(mustBeSilent && /^(?!.*warning: )./m.test(stderr))) return resolve(stdout);
      if (signal.aborted) return reject(signal.reason);
      if (error?.code === "ENOENT")
        return reject(
          new CfsError("NOT_FOUND", "qemu-img is not installed", { details: { next: "install it: apt-get install qemu-utils" } }),
        );
      const text =
        stderr
          .replaceAll(/ 'json:\{.*\}'/g, " the image")
          .trim()
          .split("\n")
          .slice(0, 2)
          .join("; ") || `qemu-img ended with ${error?.signal ?? error?.code}`;
      const details = { next: "remove the cause, and run the same command again" };
      reject(new CfsError(text.includes("No space left") ? "NO_SPACE" : "IO", text, { details }));
    });
  });
}

export function fileImage(path: string, format: string): QemuImage {
  return { driver: format, file: { driver: statSync(path).isBlockDevice() ? "host_device" : "file", filename: path } };
}

export function nbdAddress(uri: string): Endpoint {
  const { protocol, hostname, port, searchParams } = new URL(uri);
  if (protocol === "nbds:") {
    throw new CfsError("NOT_SUPPORTED", "import and export do not work through a gateway with TLS", {
      details: { next: "use --server or --dir instead of --api" },
    });
  }
  const path = searchParams.get("socket");
  return path === null ? { host: hostname.replaceAll(/[[\]]/g, ""), port: Number(port) } : { path };
}

export function nbdImage(uri: string): QemuImage {
  const address = nbdAddress(uri);
  const server = "path" in address ? { type: "unix", ...address } : { type: "inet", host: address.host, port: String(address.port) };
  return { driver: "nbd", server, export: new URL(uri).pathname.slice(1) };
}

/** The name by which qemu-img opens a range of an image. */
export function rangeOf(file: QemuImage, begin: number, end: number): string {
  return `json:${JSON.stringify({ driver: "raw", offset: begin, size: end - begin, file })}`;
}
