/** `cfs admin kms`: the named keys with which S3 gateways encrypt objects for `aws:kms`. */
import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import type { NamedKey } from "@cfs/api";
import { CfsError, counted, shownText } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist, insistOnRepeatable } from "../admin/insist.ts";
import { confirm } from "../input/confirm.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { addToKeyFile, readKeyFile, usualKeyFile } from "../s3/key-file.ts";
import { newCommand } from "./command.ts";

interface Flags extends ServerFlags {
  readonly tenant?: string;
  readonly keyFile?: string;
  readonly yes?: true;
}

interface Order extends Required<Omit<Flags, "yes">> {
  readonly name: string;
  readonly isSure: boolean;
}

function parseName(text: string): string {
  if (/^[A-Za-z0-9][\w:/.-]{0,127}$/.test(text)) return text;
  throw new UsageError("the name of a key has up to 128 letters, digits and . _ - : /, and begins with a letter or digit");
}

/** An unset variable of a script must not mean a key of the whole file system. */
function parseTenant(text: string): string {
  if (/^[A-Za-z0-9][\w:.-]{0,62}$/.test(text)) return text;
  throw new UsageError("--tenant needs the name of a tenant", "see: cfs admin tenant list");
}

function ask<Reply>({ server }: ServerFlags, ui: Ui, call: (admin: AdminClient) => Promise<Reply>): Promise<Reply> {
  return insistOnRepeatable(() => withAdmin(server, ui, call));
}

async function add(mode: "create" | "rotate", order: Order, ui: Ui): Promise<void> {
  const { name, tenant, keyFile } = order;
  const request = { name, tenant, mode, key: [randomBytes(32).toString("hex")] };
  // A command that the cluster refuses must leave the file as it is.
  await ask(order, ui, (admin) => admin.kmsCheck({ name, tenant, mode }));
  await addToKeyFile(keyFile, request.key);
  const reply = await ask(order, ui, (admin) => admin.kmsAdd(request));
  ui.result({ name, tenant, ...reply, keyFile }, () => {
    ui.print(`the key ${name} encrypts with version ${reply.versionId}, which is also in ${shownText(keyFile)}`);
    ui.print("  copy this file to a safe place outside the cluster now: a second site or a restored cluster needs it for the objects");
  });
}

async function importKey(order: Order, ui: Ui): Promise<void> {
  const { name, tenant, keyFile } = order;
  const key = [...new Set(readKeyFile(keyFile).toReversed())].toReversed();
  const reply = await ask(order, ui, (admin) => admin.kmsAdd({ name, tenant, mode: "import", key }));
  ui.result({ name, tenant, ...reply }, () =>
    ui.print(`the key ${name} has ${counted(reply.versionCount, "version")}, and encrypts with ${reply.versionId}`),
  );
}

async function exportKey(order: Order, ui: Ui): Promise<void> {
  const { name, tenant, keyFile } = order;
  const { named } = await ask(order, ui, (admin) => admin.keyFetch({ version: "", knowsNamedKeys: true }));
  const key = named?.keys.find((one) => one.name === name && one.tenant === tenant);
  if (key === undefined)
    throw new CfsError("NOT_FOUND", `there is no key called ${name}`, { details: { next: "see: cfs admin kms list" } });
  const secrets = key.versions.map(({ secret }) => secret);
  const next = key.isDisabled ? "first: cfs admin kms enable" : "ask a server that has authority.secret, with --server";
  if (secrets.includes("")) throw new CfsError("NO_KEY", `the key ${name} is ${stateOf(key)}`, { details: { next } });
  await addToKeyFile(keyFile, secrets);
  ui.result({ name, tenant, versionCount: secrets.length, keyFile }, () =>
    ui.print(`${shownText(keyFile)} has all versions of the key ${name}`),
  );
}

async function set(isDisabled: boolean, order: Order, ui: Ui): Promise<void> {
  const request = { name: order.name, tenant: order.tenant, isDisabled };
  await ask(order, ui, (admin) => admin.kmsSet(request));
  ui.result(request, () => ui.print(`all gateways ${isDisabled ? "refuse" : "use"} the key ${order.name} within 5 seconds`));
}

async function remove({ name, tenant, server, isSure }: Order, ui: Ui): Promise<void> {
  const loss = `without its key file, nobody can ever read the objects of the key ${name} again`;
  if (!isSure && !process.stdin.isTTY) throw new UsageError(loss, "to remove it, add --yes");
  if (!isSure) await confirm(`${loss}; remove it?`, ui);
  await insist(() => withAdmin(server, ui, (admin) => admin.kmsRemove({ name, tenant })), { code: "NOT_FOUND", result: async () => ({}) });
  ui.result({ name, tenant }, () => ui.print(`the key ${name} is removed; its key file stays`));
}

function stateOf({ isDisabled, versions }: NamedKey): string {
  if (isDisabled) return "disabled";
  return versions.some(({ isLocked }) => isLocked) ? "locked" : "enabled";
}

async function list(flags: ServerFlags, ui: Ui): Promise<void> {
  const keys = (await ask(flags, ui, (admin) => admin.kmsList())).keys.map((key) => {
    const { name, tenant, createdSec, versions } = key;
    return { name, tenant, state: stateOf(key), createdSec, versionIds: versions.map(({ id }) => id) };
  });
  ui.result({ keys }, () => {
    if (keys.length === 0) return ui.print("there are no named keys; to make one: cfs admin kms create NAME");
    const rows = keys.map(({ name, tenant, state, createdSec, versionIds }) => {
      return [
        name,
        tenant || "-",
        state,
        String(versionIds.length),
        versionIds.at(-1) ?? "",
        new Date(createdSec * 1000).toISOString().slice(0, 10),
      ];
    });
    ui.table(["name", "tenant", "state", "versions", "newest", "created"], rows);
    if (keys.some(({ state }) => state === "locked"))
      ui.note(
        "this server lacks the authority.secret that has sealed the locked keys; if all do: cfs admin kms import NAME --key-file FILE",
      );
  });
}

export function adminKmsCommand(ui: Ui): Command {
  const verb = (
    word: string,
    description: string,
    [words, effect]: readonly [string, string],
    run: (order: Order, ui: Ui) => Promise<void>,
  ): Command =>
    newCommand({ name: word, description, examples: [[`cfs admin kms ${word} ${words}`, effect]] })
      .argument("<name>", "what S3 clients send as the id of the key", flag(parseName))
      .option("--tenant <name>", "a key of this tenant, for its access keys alone", flag(parseTenant))
      .action((name: string, { server, tenant = "", keyFile = usualKeyFile(name, tenant), yes }: Flags) =>
        run({ name, server, tenant, keyFile: resolve(keyFile), isSure: yes === true }, ui),
      );
  const withFiles = [
    verb("create", "make a key, and write it to a key file", ["photos", "for: aws s3 cp --sse aws:kms --sse-kms-key-id photos"], (order) =>
      add("create", order, ui),
    ),
    verb("rotate", "give a key a new version for new objects", ["photos", "older objects keep their version"], (order) =>
      add("rotate", order, ui),
    ),
    verb("import", "add the versions of a key file", ["photos --key-file photos.key", "on a second site, or after a restore"], importKey),
    verb("export", "write all versions of a key to a key file", ["photos --key-file photos.key", "needs the grant root"], exportKey),
  ].map((command) => command.option("--key-file <file>", "the file of the key (default: a file in ~/.cfs/kms-keys)", flag(parsePath)));
  const others = [
    newCommand({ name: "list", description: "list the named keys", examples: [["cfs admin kms list", "without secrets"]] }).action(
      (flags: ServerFlags) => list(flags, ui),
    ),
    verb("disable", "stop all reads and writes with a key", ["photos", "cfs admin kms enable undoes it"], (order) => set(true, order, ui)),
    verb("enable", "let gateways use a disabled key again", ["photos", "its objects can be read again"], (order) => set(false, order, ui)),
    verb("remove", "delete a disabled key from the cluster", ["photos --yes", "only its key file can bring it back"], remove).option(
      "--yes",
      "do not ask",
    ),
  ];
  const examples = [["cfs admin kms create photos", "a key for aws:kms"]] as const;
  const group = newCommand({ name: "kms", description: "manage the named keys that encrypt S3 objects", examples });
  for (const command of [...withFiles, ...others]) group.addCommand(command);
  return group;
}
