/**
 * `cfs login` and `cfs logout`: a person gets a short certificate by the device flow of OIDC. The
 * server speaks to the provider, so this machine sees neither a token nor the client secret.
 */
import { rmSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { slowMs, trustService } from "@cfs/api";
import type { CertificateReply, LoginBeginReply, LoginFinishReply, LoginInfo } from "@cfs/api";
import { CfsError, shownText, systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, callUnary, clusterSecurity, tokenSecurity, UnaryClient } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";
import { createRequest, CredentialStore, fingerprintOf, isGrant, validityOf } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import { type Command, Option } from "commander";
import { defaultServer, type ServerFlags, serverOption } from "../admin/admin-client.ts";
import { certificateHomes } from "../admin/certificate-home.ts";
import { loginFor, loginStore } from "../admin/own-login.ts";
import { dateText } from "../admin/trust-tables.ts";
import { flag, formatAddress, formatServers, UsageError } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface LoginFlags extends ServerFlags {
  readonly authority?: readonly string[];
}

const connecting = { timeoutMs: 5_000, headStartMs: 1_000 };
const fingerprintsMax = 8;
/** So many polls in a row may get no answer. */
const silencesMax = 5;
const whereFrom = "an administrator sees the whole command with: cfs admin login-provider show";

function parseFingerprints(text: string): string[] {
  const all = text.toLowerCase().match(/[^\s,]+/g) ?? [];
  if (all.length > 0 && all.length <= fingerprintsMax && all.every((one) => /^[0-9a-f]{64}$/.test(one))) return all;
  throw new UsageError(`give 1 to ${fingerprintsMax} fingerprints of 64 hex digits`, whereFrom);
}

/** A false server could show the code of a login that somebody else has begun. */
function securityFor(clock: Clock, { server, authority }: LoginFlags): ClientSecurity {
  const stores = [loginStore(), ...certificateHomes("admin").map((home) => new CredentialStore(home))];
  const known = (): string[] => stores.flatMap((store) => store.candidates(server)).flatMap(({ credentials }) => credentials.authorities);
  const fingerprints = authority ?? known().map((one) => fingerprintOf(one));
  if (fingerprints.length === 0)
    throw new UsageError(`this user does not know the cluster at ${formatAddress(server)} yet, so --authority is needed`, whereFrom);
  return {
    credentials: null,
    check(chain) {
      const shown = chain.slice(1).map((one) => fingerprintOf(one));
      const found = shown.find((one) => fingerprints.includes(one));
      if (found !== undefined) return tokenSecurity(clock, { authority: found }).check(chain);
      throw new CfsError("KEY_REJECTED", "the server has another authority than the expected one", {
        details: { next: `check --server and --authority; ${whereFrom}` },
      });
    },
  };
}

/** The server ends the wait after 15 minutes. */
async function waitForPerson(
  begun: LoginBeginReply,
  ask: () => Promise<LoginFinishReply>,
  { signal }: Ui,
): Promise<readonly [CertificateReply, LoginInfo]> {
  let intervalSec = Math.max(1, begun.intervalSec);
  let silenceCount = 0;
  for (;;) {
    await setTimeout(intervalSec * 1000, undefined, { signal }).catch(() => signal.throwIfAborted());
    try {
      const { issued, login, isTooFast } = await ask();
      if (issued !== null && login !== null) return [issued, login];
      if (isTooFast) intervalSec += 5;
      silenceCount = 0;
    } catch (reason) {
      if (!["UNREACHABLE", "TIMED_OUT", "AGAIN"].includes(CfsError.from(reason).code) || ++silenceCount > silencesMax) throw reason;
    }
  }
}

/** A server without the secret of the authority refuses, so the rest of the list is asked. */
export async function atIssuingServer<T>(server: ServerAddress, ask: (server: ServerAddress) => Promise<T>): Promise<T> {
  try {
    return await ask(server);
  } catch (reason) {
    const [next, ...others] = server.others ?? [];
    if (next === undefined || !(reason instanceof CfsError) || !["ACCESS_DENIED", "NO_KEY"].includes(reason.code)) throw reason;
    return atIssuingServer({ ...next, others }, ask);
  }
}

async function runLogin(flags: LoginFlags, ui: Ui): Promise<void> {
  const { server } = flags;
  const clock = systemClock();
  const parts = { clock, security: securityFor(clock, flags) };
  const options = { timeoutMs: slowMs, signal: ui.signal };
  const { begun, peer } = await atIssuingServer(server, async (asked) => {
    await using client = await UnaryClient.openAny(parts, asked, { ...options, ...connecting });
    return { begun: await client.call(trustService.loginBegin, {}, options).catch(explainOldServer), peer: client.peer };
  });
  ui.note(`open ${begun.url}`);
  ui.note(`and confirm the code ${begun.userCode}`);
  const { key, request: certificateRequest } = await createRequest();
  // A connection without a certificate lasts for a minute, so each poll has its own.
  const ask = (): Promise<LoginFinishReply> =>
    callUnary(parts, addressOf(peer), trustService.loginFinish, { handle: begun.handle, certificateRequest }, options);
  const [{ clusterId, id, grants, authorities, certificate, ...issued }, login] = await waitForPerson(begun, ask, ui);
  if (!/^[0-9a-f]{32}$/.test(clusterId)) throw new CfsError("CORRUPT", `${peer} has sent a malformed id of its cluster`);
  const named = [server, ...(server.others ?? [])].map(formatAddress);
  const addresses = [...new Set([...named, ...issued.addresses])];
  loginStore().release(named);
  loginStore().save({ clusterId, id, grants: grants.filter(isGrant), addresses, authorities, key, certificate });
  const { name, subject, role, until } = login;
  ui.result({ name, subject, role, until }, () => {
    ui.print(`you are ${shownText(name)}, with the role ${shownText(role)}, until ${dateText(until)}`);
    if (named[0] !== formatAddress(defaultServer)) ui.note(`for commands without --server: export CFS_SERVER=${formatServers(server)}`);
  });
}

/** A server asks strangers for a certificate when it does not know the method. */
function explainOldServer(reason: unknown): never {
  if (!(reason instanceof CfsError) || !reason.text.includes("with a certificate only")) throw reason;
  throw new CfsError("NOT_SUPPORTED", "this server runs a release without logins; upgrade all servers first", { cause: reason });
}

/** False if a copy of the certificate may still work. */
async function tellCluster(clock: Clock, login: ClientCredentials, ui: Ui): Promise<boolean> {
  const [first, ...others] = login.addresses.map(addressOf);
  if (clock.wallTime().sec >= validityOf(login.certificate).untilSec) return true;
  if (first === undefined) return false;
  const options = { ...connecting, signal: ui.signal };
  try {
    await using client = await UnaryClient.openAny(
      { clock, security: clusterSecurity(clock, login.clusterId, login) },
      { ...first, others },
      options,
    );
    await client.call(trustService.logout, {}, options);
    return true;
  } catch (reason) {
    ui.signal.throwIfAborted();
    return CfsError.from(reason).code.startsWith("KEY_");
  }
}

async function runLogout(command: Command, ui: Ui): Promise<void> {
  const clock = systemClock();
  const isForAll = command.getOptionValueSource("server") !== "cli";
  const logins = isForAll ? loginStore().all() : [await loginFor(clock, command.opts<ServerFlags>().server)].filter((one) => one !== null);
  for (const { clusterId } of logins) rmSync(loginStore().pathOf(clusterId), { force: true });
  const isConfirmed = (await Promise.all(logins.map((login) => tellCluster(clock, login, ui)))).every(Boolean);
  ui.result({ endedCount: logins.length, isConfirmed }, () => {
    ui.print(logins.length === 0 ? "you are not logged in" : "you are logged out");
    if (!isConfirmed)
      ui.note("the cluster has not heard of it; an administrator can end copies of the certificate: cfs admin person revoke NAME");
  });
}

export function loginCommand(ui: Ui): Command {
  const authority = new Option("--authority <fingerprint>", "of the cluster; needed where this user has no certificate of it");
  return newCommand({
    name: "login",
    description: "log in with the provider of your company, for admin commands",
    examples: [["cfs login --server node1:9400", "prints a link and a code; the login lasts for 12 hours"]],
  })
    .addOption(serverOption())
    .addOption(authority.argParser(flag(parseFingerprints)).env("CFS_AUTHORITY"))
    .action((flags: LoginFlags) => runLogin(flags, ui));
}

export function logoutCommand(ui: Ui): Command {
  return newCommand({
    name: "logout",
    description: "end what cfs login has begun; mounts go on",
    examples: [
      ["cfs logout", "from all clusters"],
      ["cfs logout --server node1:9400", "from one"],
    ],
  })
    .addOption(serverOption())
    .action((_flags: ServerFlags, command: Command) => runLogout(command, ui));
}
