/** `cfs admin bucket`: the buckets of the S3 API, without an S3 client or a key. */
import { setTimeout as delay } from "node:timers/promises";
import type { Bucket } from "@cfs/api";
import { parseExpiryDays } from "@cfs/core/typed-changes";
import { type Command, Option } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { flag, UsageError } from "../input/parse.ts";
import { ownerId, primaryGroup } from "../input/quota-values.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface PlaceFlags extends ServerFlags {
  readonly tenant?: string;
  readonly root?: string;
}

interface CreateFlags extends PlaceFlags {
  readonly user: string;
  readonly group?: string;
  readonly objectLock?: true;
}

interface SetFlags extends PlaceFlags {
  readonly versioning?: "on" | "off";
  readonly access?: "private" | "public";
  readonly expireDays?: number;
  readonly expireVersionsDays?: number;
}

const pageRows = 50;
const askAgainMs = 200;

async function allBuckets(admin: AdminClient, search: string): Promise<Bucket[]> {
  const all: Bucket[] = [];
  for (let after = ""; ;) {
    const { buckets, page } = await admin.bucketList({ page: { search, order: "", after, limit: pageRows } });
    all.push(...buckets);
    if (page?.readCount !== undefined) await delay(askAgainMs);
    else if (!page?.next) return all;
    else after = page.next;
  }
}

function rowOf({ name, tenant, uid, path, settings }: Bucket): string[] {
  const head = [name, tenant || "-", String(uid)];
  if (settings === null) return [...head, "?", "?", "?", "?", path];
  const expiry = (days: number): string => (settings.hasCustomRules ? "custom" : days === 0 ? "never" : `${days} d`);
  const versioning = settings.hasObjectLock ? "object lock" : settings.versioning.toLowerCase();
  return [...head, settings.access, versioning, expiry(settings.expireDays), expiry(settings.expireVersionsDays), path];
}

function listCommand(ui: Ui): Command {
  return newCommand({
    name: "list",
    description: "list the buckets with their main settings",
    examples: [["cfs admin bucket list", "of all tenants"]],
  })
    .option("--search <text>", "only buckets with these words in their name or tenant")
    .action(async ({ server, search = "" }: ServerFlags & { readonly search?: string }) => {
      const buckets = await withAdmin(server, ui, (admin) => allBuckets(admin, search));
      ui.result({ buckets }, () => {
        if (buckets.length === 0)
          ui.print(search === "" ? "there is no bucket; see: cfs admin bucket create --help" : "no bucket fits this search");
        else
          ui.table(["bucket", "tenant", "owner", "access", "versioning", "objects expire", "versions expire", "path"], buckets.map(rowOf));
      });
    });
}

function changeCommand(about: Parameters<typeof newCommand>[0]): Command {
  return newCommand(about)
    .argument("<bucket>", "its name")
    .option("--tenant <name>", "the tenant that has the bucket")
    .option("--root <path>", "the --root of its gateways, if they have several");
}

function createCommand(ui: Ui): Command {
  return changeCommand({
    name: "create",
    description: "make a bucket",
    examples: [["cfs admin bucket create photos --user 1000", "for the keys of user 1000"]],
  })
    .requiredOption("--user <user>", "its owner: the user of the access keys, by number or name")
    .option("--group <group>", "its group (default: that of a named user, or the same number)")
    .option("--object-lock", "let clients lock versions; versioning then stays on for good")
    .action(async (name: string, { server, tenant = "", root = "", user, group, objectLock }: CreateFlags) => {
      const uid = await ownerId("user", user, ui.signal);
      const gid = await (group === undefined ? primaryGroup(user, ui.signal) : ownerId("group", group, ui.signal));
      await withAdmin(server, ui, (admin) => admin.bucketCreate({ tenant, root, name, uid, gid, hasObjectLock: objectLock === true }));
      ui.result({ created: name }, () => ui.print(`created bucket ${name}`));
    });
}

function setCommand(ui: Ui): Command {
  return changeCommand({
    name: "set",
    description: "change the main settings of a bucket; the others stay",
    examples: [
      ["cfs admin bucket set photos --versioning on", "keep what is replaced or deleted"],
      ["cfs admin bucket set photos --access public", "share it: everybody may read its objects"],
      ["cfs admin bucket set logs --expire-days 30", "delete older objects"],
    ],
  })
    .addOption(new Option("--versioning <state>", "off keeps the versions that exist").choices(["on", "off"]))
    .addOption(
      new Option(
        "--access <who>",
        "public: everybody may read objects, without a key; private: nobody may, whatever their ACLs are",
      ).choices(["private", "public"]),
    )
    .option("--expire-days <count>", "delete objects of this age; 0 for never", flag(parseExpiryDays))
    .option("--expire-versions-days <count>", "delete versions so long after they were replaced; 0 for never", flag(parseExpiryDays))
    .action(async (name: string, { server, tenant = "", root = "", versioning, access, expireDays, expireVersionsDays }: SetFlags) => {
      const wishes = {
        ...(versioning && { hasVersioning: versioning === "on" }),
        ...(access && { isPublic: access === "public" }),
        ...(expireDays !== undefined && { expireDays }),
        ...(expireVersionsDays !== undefined && { expireVersionsDays }),
      };
      if (Object.keys(wishes).length === 0) throw new UsageError("the command names no setting", "add one, such as --versioning on");
      await withAdmin(server, ui, (admin) => admin.bucketSet({ tenant, root, name, ...wishes }));
      ui.result({ changed: name }, () => ui.print(`changed bucket ${name}`));
    });
}

function deleteCommand(ui: Ui): Command {
  return changeCommand({
    name: "delete",
    description: "delete a bucket that has no objects and no versions",
    examples: [["cfs admin bucket delete photos", "its unfinished uploads go with it"]],
  }).action(async (name: string, { server, tenant = "", root = "" }: PlaceFlags) => {
    await withAdmin(server, ui, (admin) => admin.bucketDelete({ tenant, root, name }));
    ui.result({ deleted: name }, () => ui.print(`deleted bucket ${name}`));
  });
}

export function adminBucketCommand(ui: Ui): Command {
  const command = newCommand({
    name: "bucket",
    description: "manage the buckets of the S3 API",
    examples: [["cfs admin bucket list", "with their main settings"]],
  });
  for (const make of [listCommand, createCommand, setCommand, deleteCommand]) command.addCommand(make(ui));
  return command;
}
