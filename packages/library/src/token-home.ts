/**
 * The certificate for a token. A token works once, and a program gives it at each start.
 *
 * Invariant: each token has a home of its own. So it replaces no certificate of the user, and a
 * program never gets the rights or the tenant of another certificate instead.
 */
import { createHash } from "node:crypto";
import { accessSync, constants, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { enrolMachine } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { ServerAddress } from "@cfs/core";
import { CredentialStore } from "@cfs/trust";
import type { JoinToken } from "@cfs/trust";

const looksMax = 20;
const lookMs = 100;

export async function tokenHome(userHome: string, token: JoinToken, server: ServerAddress): Promise<string> {
  const home = join(userHome, ".cfs", "tokens", createHash("sha256").update(token.secret).digest("hex").slice(0, 32));
  const isEnrolled = (): boolean => new CredentialStore(home).all().length > 0;
  if (isEnrolled()) return home;
  try {
    // Before the token is used up.
    mkdirSync(home, { recursive: true, mode: 0o700 });
    accessSync(home, constants.W_OK);
  } catch (cause) {
    const details = { next: "set the option home to a directory that this user may write" };
    throw new CfsError("ACCESS_DENIED", `the certificate cannot be kept in ${userHome}`, { cause, details });
  }
  try {
    await enrolMachine({ token, servers: [server, ...server.others], home, signal: new AbortController().signal });
  } catch (reason) {
    if (!CfsError.from(reason).code.startsWith("KEY_")) throw reason;
    // Several processes may start together, and another one has won.
    for (let look = 0; !isEnrolled(); look++) {
      if (look === looksMax) throw reason;
      await delay(lookMs);
    }
  }
  return home;
}
