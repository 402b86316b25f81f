/**
 * A mount is away while a shard moves. Others get at once what it cannot have, and never what it
 * may have: neither from a node that has kept the shard, nor from one that gets it back.
 */
import { hasEnded } from "./dark-site.ts";
import type { DarkSite } from "./dark-site.ts";

/** Has the next roster give the shard to this voter, which the plan prefers as its leader. */
async function moveShard(site: DarkSite, shard: number, node: number): Promise<void> {
  const { team } = site.engine.shards;
  site.faultCount++;
  const { process } = site.server(team.self);
  process.pause();
  const { replicas, service } = site.server(team.ownerOf(shard));
  // That team ends with the transfer. Its own would make the node give the shard back.
  if (service !== null) site.server(node).replicas?.follow(service.engine.shards.team);
  replicas?.driver.transferLeadership(shard + 1, node);
  await site.pass(0.3);
  process.resume();
  await site.until(`server ${node} serves`, () => team.isOver && site.servers.engine?.shards.team.ownerOf(shard) === node, 5);
}

export async function comeLate(site: DarkSite): Promise<void> {
  const [reader, late, other] = site.mounts;
  const { owners } = site.engine.shards.team;
  // The node serves nothing else, so it has no front in between.
  const spareOf = (at: number): number | undefined => site.votersOf(at).find((node) => !owners.includes(node));
  const shard = owners.findIndex((node, at) => at > 0 && owners.indexOf(node) === owners.lastIndexOf(node) && spareOf(at) !== undefined);
  const keptShard = shard === 1 ? 2 : 1;
  const [moved, kept, unused] = [await site.directoryIn(shard), await site.directoryIn(keptShard), await site.directoryIn(keptShard)];
  await moveShard(site, shard, spareOf(shard) as number);
  await site.on(other, "a file is written", (shell) => shell.write(`${unused}/file`, "free"));
  const paths = [`${moved}/file`, `${kept}/file`];
  for (const path of paths) await site.on(late, "a file is written", (shell) => shell.write(path, "old"));
  await site.on(reader, "the root is read", (shell) => shell.stat(""));
  const { id } = late.node.process;
  site.wires.partition((...ends) => ends.includes(id));
  for (const path of paths)
    await site.finish(
      "a write is answered",
      site.begin(late, (shell) => shell.write(path, "new")),
      1,
    );
  await moveShard(site, shard, owners[shard] as number);

  const reads = Promise.all(paths.map((path) => site.begin(reader, (shell) => shell.tree(path))));
  hasEnded(reads);
  await site.on(reader, "a slot that the late mount lacks is free", (shell) => shell.append(`${unused}/file`, "!"), 3);
  await site.pass(0.5);
  site.wires.partition(() => false);
  site.check(
    "a lease outlasts the move",
    await site.finish("the files are read", reads),
    paths.map((path) => ({ [path]: "new" })),
  );
}
