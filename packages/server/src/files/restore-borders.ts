/**
 * A server restores as root, for people who may read no file (docs/adr/0091-restore-jobs.md).
 *
 * Invariant: files come back below the directories that guarded them, and in their own tenant.
 */
import { CfsError } from "@cfs/core";
import { isDeleted, ViewTree } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { accessAclName, live } from "@cfs/namespace";
import type { Inode, Tenant } from "@cfs/namespace";
import { callingGrants } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { above, isWithin, namesOf, spelled, tenantsOf, wasOfTenant } from "./reach.ts";
import type { Way } from "./reach.ts";

interface Move {
  readonly path: string;
  readonly target: string;
  readonly present: Way;
  readonly from: Inode;
  readonly line: readonly Inode[];
  readonly timeMs: number;
  readonly snapshot: { readonly cut: number } | null;
}

function refusal(problem: string, advice: string): CfsError {
  return new CfsError("NOT_PERMITTED", problem, { details: { next: `${advice}; root on a mount can restore to any place` } });
}

/** No border holds such a caller on a mount either. A server without certificates trusts all. */
export function isRootAdmin(caller: Caller): boolean {
  return caller.identity === null || ["admin", "root"].every((grant) => callingGrants(caller).includes(grant));
}

export function tenantOn(engine: Ports<"shards">, line: readonly Inode[]): Tenant | undefined {
  const inos = new Set(line.map(({ ino }) => ino));
  return tenantsOf(engine).find(({ root }) => inos.has(root));
}

/** Earlier deletes stay in the trash, because they could come back into a tenant that is newer. */
export async function newestTenantSec(engine: Ports<"shards" | "views">, { path, from, line }: Move): Promise<number> {
  const tree = new ViewTree(engine.views, live, from.ino);
  let newestSec = tenantOn(engine, line)?.createdSec ?? 0;
  for (const { root, createdSec, path: home } of tenantsOf(engine))
    if (createdSec > newestSec && (isWithin(home, path) || (await tree.pathOfDirectory(root)) !== null)) newestSec = createdSec;
  return newestSec;
}

/** Anybody can make a directory with the name of a deleted one. */
function guardsAsWell(old: Inode, now: Inode): boolean {
  if (old.ino === now.ino) return true;
  if (old.xattrNames.includes(accessAclName)) return false;
  if ((old.mode & 0o111) === 0o111) return true;
  return old.uid === now.uid && old.gid === now.gid && (now.mode & ~old.mode & 0o111) === 0 && !now.xattrNames.includes(accessAclName);
}

async function mustStayInTenant(
  engine: Ports<"shards" | "views">,
  { path, target, present, from, line, timeMs, snapshot }: Move,
): Promise<void> {
  const old = tenantOn(engine, line);
  const now = tenantOn(engine, present.line);
  if (now !== undefined) {
    const depth = present.line.findIndex(({ ino }) => ino === now.root);
    if ((old ?? now).id === now.id && (await wasOfTenant(engine, now, line[depth], timeMs))) return;
    throw refusal(`${spelled(path)} did not belong to the tenant ${now.name} at that time`, "choose a later version");
  }
  if (old === undefined) return;
  // The tenant comes back with its directory. The trash has that very one, so any name will do.
  const isWhole = old.root === from.ino && (target === path || snapshot === null);
  if (isWhole && timeMs >= old.createdSec * 1000 && (await isDeleted(engine.views, old.root))) return;
  throw refusal(
    `${spelled(target)} is outside of the tenant ${old.name}`,
    "name a place in its directory, or restore that directory first",
  );
}

async function mustSpareTenantsBelow(
  engine: Ports<"shards" | "views">,
  { path, target, present, from, timeMs }: Move,
  cut: number,
): Promise<void> {
  const then = new ViewTree(engine.views, cut, from.ino);
  const now = new ViewTree(engine.views, live, present.end?.ino ?? null);
  for (const { root, name, createdSec, path: home } of tenantsOf(engine)) {
    const wasBelow = Boolean(await then.pathOfDirectory(root));
    // After a restore of its directory, a tenant has another inode than in the snapshot.
    if (target !== path && (wasBelow || (isWithin(home, path) && !isWithin(target, home))))
      throw refusal(`the copy would have the files of the tenant ${name}`, "restore in place, or only a part of the snapshot");
    if (timeMs < createdSec * 1000 && (wasBelow || Boolean(await now.pathOfDirectory(root))))
      throw refusal(`the snapshot is older than the tenant ${name} in ${spelled(path)}`, "restore only a part of the snapshot");
  }
}

export async function mustExposeNothing(engine: Ports<"shards" | "views">, move: Move): Promise<void> {
  const { path, target, present, from, line, snapshot } = move;
  if (above(target) !== above(path) && (above(target) !== path || from.kind !== "directory"))
    throw refusal(`other people may be able to read ${spelled(target)}`, `choose a new name beside ${spelled(path)}`);
  await mustStayInTenant(engine, move);
  for (const [depth, old] of line.slice(0, -1).entries()) {
    const now = present.line[depth];
    if (now === undefined || guardsAsWell(old, now)) continue;
    const directory = spelled(`/${namesOf(path).slice(0, depth).join("/")}`);
    throw refusal(`${directory} is another directory now, which may let more users in`, `restore all of ${directory}`);
  }
  if (snapshot !== null && from.kind === "directory") await mustSpareTenantsBelow(engine, move, snapshot.cut);
}
