/**
 * What the kernel offers. Only a mount could ask FUSE for its features, so the version of the
 * kernel stands for them. A distribution may have added one to an older kernel.
 */
import { closeSync, openSync } from "node:fs";
import { release } from "node:os";
import { type Finding, fine, problem, warning } from "./finding.ts";

/** `isNeeded`: this machine is to mount. A server alone needs no FUSE. */
export function fuseFinding(isNeeded: boolean, device = "/dev/fuse"): Finding {
  try {
    closeSync(openSync(device, "r+"));
    return fine("kernel.fuse", "FUSE is available");
  } catch (reason) {
    const { code = "EIO" } = reason as NodeJS.ErrnoException;
    const isDenied = code === "EACCES" || code === "EPERM";
    const next = isDenied ? `be root, or run: chmod 666 ${device}` : "run: modprobe fuse; give a container --device /dev/fuse";
    return (isNeeded ? problem : warning)("kernel.fuse", `${device} cannot be opened (${code})`, "this machine cannot mount", next);
  }
}

export async function diskAccessFinding(): Promise<Finding> {
  const { kind, description } = await (await import("@cfs/server")).diskAccess();
  if (kind === "io_uring") return fine("kernel.io_uring", "io_uring is available");
  const cost = "a server uses threads, and a small read takes three times the processor time";
  const next = "run: sysctl kernel.io_uring_disabled=0; in a container, allow it in the seccomp profile";
  return warning("kernel.io_uring", `io_uring is refused (${description})`, cost, next);
}

/** `version`: as uname(1) prints it. */
export function fuseFeatureFindings(version: string = release()): Finding[] {
  const [major = 0, minor = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  const isFrom = (first: number, second: number): boolean => major > first || (major === first && minor >= second);
  const linux = `Linux ${major}.${minor}`;
  const asks = "asks the process of the mount, which slows down builds and searches";
  let names = fine("kernel.names", `${linux} caches names`);
  if (!isFrom(6, 5))
    names = warning("kernel.names", `${linux} caches no names`, `each step of each path ${asks}`, "use Linux 6.5 or later");
  else if (isFrom(6, 19) && !isFrom(7, 2))
    names = warning("kernel.names", `${linux} does not cache missing names`, `each look for one ${asks}`, "use Linux 7.2 or later");
  const cost = "pools read large files more slowly; a cluster loses nothing";
  const passthrough = isFrom(6, 9)
    ? fine("kernel.passthrough", `${linux} has FUSE passthrough`)
    : warning("kernel.passthrough", `${linux} has no FUSE passthrough`, cost, "for a pool, use Linux 6.9 or later");
  return [names, passthrough];
}
