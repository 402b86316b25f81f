/** `cfs admin token create|list|revoke`: the texts that let a machine into a cluster, once. */
import { formatDuration, tenantGrant } from "@cfs/core";
import { type Grant, grantNames, isGrant, lifetimes, limitedRoleOf, tenantAdminGrant } from "@cfs/trust";
import { type Command, Option } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { printTokens } from "../admin/trust-tables.ts";
import { flag, parseDuration, parseHexId, repeatedFlag, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { tenantNamed, tenantsBehind } from "./admin-tenant.ts";
import { newCommand } from "./command.ts";

export interface GrantFlags extends ServerFlags {
  readonly tenant?: string;
  readonly grant?: readonly Grant[];
}

interface CreateFlags extends GrantFlags {
  readonly client?: true;
  readonly node?: true;
  readonly ttl?: number;
}

/** People name the tenant, and a certificate has its id. */
const administered = (grant: string): string | undefined => /^tenant-admin:(.+)$/.exec(grant)?.[1];

function parseGrant(text: string): Grant {
  const tenant = administered(text);
  if (tenant !== undefined) return tenantAdminGrant(tenant);
  if (isGrant(text)) return text;
  if (text.startsWith("manage:"))
    throw new UsageError(`"${text}" needs a path below /, such as manage:/k8s, with up to 200 letters, digits, ".", "_", "-" and "/"`);
  throw new UsageError(
    `"${text}" is not a grant; expected ${grantNames.join(", ")}, tenant-admin:NAME, manage:PATH or ids:FIRST-LAST (from 1 on)`,
  );
}

export function grantOption(): Option {
  return new Option(
    "--grant <name>",
    "root: its root user is root in the file system; admin: it may manage the cluster; operator: it may do what destroys nothing; viewer: it only looks; tenant-admin:NAME: it manages this tenant; ids:FIRST-LAST: it has only these users and groups; manage:PATH: it may manage settings and snapshots below PATH",
  ).argParser(repeatedFlag(parseGrant));
}

export async function grantsOf({ server, grant = [], tenant }: GrantFlags, ui: Ui): Promise<readonly Grant[]> {
  const idOf = async (name: string): Promise<string> => (await tenantNamed(name, { server }, ui)).id;
  const grants: Grant[] = [];
  for (const one of grant) {
    const name = administered(one);
    grants.push(name === undefined ? one : tenantAdminGrant(await idOf(name)));
  }
  return tenant === undefined ? grants : [...grants, tenantGrant(await idOf(tenant))];
}

export async function runTokenCreate(flags: CreateFlags, ui: Ui): Promise<void> {
  const { server, client, node, ttl, grant = [], tenant } = flags;
  if (client === node) throw new UsageError("say what the token is for: either --client or --node");
  const grants = await grantsOf(flags, ui);
  const ttlSeconds = ttl === undefined ? lifetimes.token : Math.ceil(ttl / 1000);
  const { token, record } = await withAdmin(server, ui, (admin) =>
    admin.tokenCreate({ role: node === true ? "ROLE_NODE" : "ROLE_CLIENT", grants, ttlSeconds }),
  );
  const ofClient = limitedRoleOf(grants) === null ? "cfs mount --token TOKEN DIR" : "cfs enrol --token TOKEN";
  ui.result({ token, ...record }, () => {
    ui.print(token);
    ui.note(
      `good for one machine and for ${formatDuration(ttlSeconds)}; use it there: ${node === true ? "cfs server join --token TOKEN --data DIR" : ofClient}`,
    );
    if (grants.includes("admin")) ui.note("to manage the cluster without a mount: cfs enrol --token TOKEN");
    if (tenant !== undefined && !grant.includes("root"))
      ui.note("root of that machine is nobody in the file system: give the directory to a user of the team, or add --grant root");
  });
}

export async function runTokenList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { tokens } = await withAdmin(server, ui, (admin) => admin.tokenList());
  const tenants = await tenantsBehind(tokens, { server }, ui);
  ui.result({ tokens }, () => {
    if (tokens.length === 0) ui.print("there are no tokens; make one: cfs admin token create --client");
    else printTokens(tokens, tenants, Date.now() / 1000, ui);
  });
}

export async function runTokenRevoke(id: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { record: token } = await withAdmin(server, ui, (admin) => admin.tokenRevoke({ id }));
  ui.result({ token }, () => ui.print(`token ${token?.id ?? id} lets nobody in any more`));
}

function createCommand(ui: Ui): Command {
  return newCommand({
    name: "create",
    description: "make a token that lets one machine into the cluster",
    examples: [
      ["cfs admin token create --client", "for a mount whose root user is nobody in the file system"],
      ["cfs admin token create --client --grant root --ttl 10m", "its root user is root there, too"],
      ["cfs admin token create --client --grant admin", "for a machine from which the cluster is managed"],
      ["cfs admin token create --client --grant viewer", "it sees health and figures, but no names of files"],
      ["cfs admin token create --client --grant tenant-admin:a", "it manages the tenant a"],
      ["cfs admin token create --client --grant ids:1000-1999", "all its other users and groups are nobody"],
      ["cfs admin token create --client --tenant a --grant root", "for a machine of a team"],
      ["cfs admin token create --node", "for a server that joins"],
    ],
  })
    .option("--client", "for a machine that mounts the file system")
    .option("--tenant <name>", "the machine reaches only the directory of this tenant")
    .option("--node", "for a server that joins the cluster")
    .option("--ttl <duration>", "for how long it can be used, up to 7d (default: 1h)", flag(parseDuration))
    .addOption(grantOption())
    .action(async (flags: CreateFlags) => runTokenCreate(flags, ui));
}

function listCommand(ui: Ui): Command {
  return newCommand({
    name: "list",
    description: "list the tokens of the cluster, and whether they were used",
    examples: [["cfs admin token list", "the texts themselves are shown only once, when they are made"]],
  }).action(async (flags: ServerFlags) => runTokenList(flags, ui));
}

function revokeCommand(ui: Ui): Command {
  return newCommand({
    name: "revoke",
    description: "make a token useless; a machine that came in with it stays",
    examples: [["cfs admin token revoke 5d01c2aa", "a token by the beginning of its id"]],
  })
    .argument("<token>", "its id or the beginning of it, as in `cfs admin token list`", parseHexId)
    .action(async (id: string, flags: ServerFlags) => runTokenRevoke(id, flags, ui));
}

export function adminTokenCommand(ui: Ui): Command {
  return newCommand({
    name: "token",
    description: "let machines into the cluster",
    examples: [["cfs admin token create --client", "prints the token for one mount"]],
  })
    .addCommand(createCommand(ui))
    .addCommand(listCommand(ui))
    .addCommand(revokeCommand(ui));
}
