/** Runs qemu-img, which reads and writes the image formats and speaks NBD. */
import { execFile } from "node:child_process";
import { statSync } from "node:fs";
import { CfsError } from "@cfs/core";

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
  return new Promise((resolve, reject) => {
    execFile("qemu-img", args, { signal, maxBuffer: 500 << 20, env: { ...process.env, LC_ALL: "C" } }, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout);
      if (signal.aborted) return reject(signal.reason);
      if (error.code === "ENOENT")
        return reject(
          new CfsError("NOT_FOUND", "qemu-img is not installed", { details: { next: "install it: apt-get install qemu-utils" } }),
        );
      const text =
        stderr
          .replaceAll(/ 'json:\{.*\}'/g, " the image")
          .trim()
          .split("\n")
          .slice(0, 2)
          .join("; ") || `qemu-img ended with ${error.signal ?? error.code}`;
      const details = { next: "remove the cause, and run the same command again" };
      reject(new CfsError(text.includes("No space left") ? "NO_SPACE" : "IO", text, { details }));
    });
  });
}

export function fileImage(path: string, format: string): QemuImage {
  return { driver: format, file: { driver: statSync(path).isBlockDevice() ? "host_device" : "file", filename: path } };
}

export function nbdImage(uri: string): QemuImage {
  const { protocol, hostname, port, pathname, searchParams } = new URL(uri);
  if (protocol === "nbds:") {
    throw new CfsError("NOT_SUPPORTED", "import and export do not work through a gateway with TLS", {
      details: { next: "use --server or --dir instead of --api" },
    });
  }
  const path = searchParams.get("socket");
  const server = path === null ? { type: "inet", host: hostname.replaceAll(/[[\]]/g, ""), port } : { type: "unix", path };
  return { driver: "nbd", server, export: pathname.slice(1) };
}

/** The name by which qemu-img opens a range of an image. */
export function rangeOf(file: QemuImage, begin: number, end: number): string {
  return `json:${JSON.stringify({ driver: "raw", offset: begin, size: end - begin, file })}`;
}
