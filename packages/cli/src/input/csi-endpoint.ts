/** `--endpoint` of `cfs csi`: the Unix socket at which Kubernetes calls the driver. */
import { Option } from "commander";
import { flag, UsageError } from "./parse.ts";

export interface EndpointFlags {
  /** The path of the socket. */
  readonly endpoint: string;
}

/** The kernel's limit for the path of a socket. */
const pathBytesMax = 107;

function parseEndpoint(text: string): string {
  const path = text.replace(/^unix:(\/\/)?/, "");
  if (!/^\/[^\p{Cc}?#]*[^\p{Cc}?#/]$/u.test(path))
    throw new UsageError("an endpoint is the absolute path of a Unix socket, such as unix:///csi/csi.sock");
  if (Buffer.byteLength(path) > pathBytesMax) throw new UsageError(`the path of a socket has at most ${pathBytesMax} bytes`);
  return path;
}

export function endpointOption(): Option {
  return new Option("--endpoint <socket>", "listen at this Unix socket, such as unix:///csi/csi.sock")
    .argParser(flag(parseEndpoint))
    .makeOptionMandatory();
}
