/** Says why a process cannot listen on an address. */
import { CfsError } from "./errors.ts";
import { formatAddress } from "./typed-addresses.ts";
import type { Address } from "./typed-addresses.ts";

export function addressError(address: Address, reason: NodeJS.ErrnoException): CfsError {
  const where = formatAddress(address);
  const options = { cause: reason };
  switch (reason.code) {
    case "EADDRINUSE":
      return new CfsError("ADDRESS_IN_USE", `another program listens on ${where}`, options);
    case "EACCES":
      return new CfsError("ACCESS_DENIED", `this user cannot listen on ${where}; only root can use ports below 1024`, options);
    case "EADDRNOTAVAIL":
      return new CfsError(
        "INVALID",
        `${address.host} is not an address of this machine; use one that \`ip addr\` shows, or 0.0.0.0 for all`,
        options,
      );
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return new CfsError("NOT_FOUND", `the host name ${address.host} is not known`, options);
    default:
      return new CfsError("IO", `cannot listen on ${where}: ${reason.message}`, options);
  }
}
