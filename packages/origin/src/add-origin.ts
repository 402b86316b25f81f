/**
 * Gives a directory its origin, or changes the options of one.
 *
 * Invariant: the setting comes before the mark, so no read finds a mark without its bucket. The
 * keeper forgets a setting whose mark has not followed.
 */
import { posix } from "node:path";
import type { OriginAddRequest } from "@cfs/api";
import { CfsError, rootInode, shownName, shownText, unless } from "@cfs/core";
import type { Name } from "@cfs/core";
import { directoryAt } from "@cfs/engine";
import type { Directory } from "@cfs/engine";
import { hasOrigin, isCached, isExported, isKeptTop, isSealed, isUsableName, live, rulesWithOrigins } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { bytesOfText } from "./keys.ts";
import type { OriginHost } from "./origin-host.ts";
import { cleanEndpoint, cleanUrl, originsMax, overlaps, partsOfUrl } from "./settings.ts";
import type { OriginSetting } from "./settings.ts";

type Options = Omit<OriginSetting, "id" | "root" | "path">;

const refreshMsDefault = 60_000;
const [refreshMsMin, refreshMsMax] = [1_000, 365 * 86_400_000];
const idMax = 2 ** 32 - 2;

function refusal(code: CfsError["code"], text: string, next: string): CfsError {
  return new CfsError(code, text, { details: { next } });
}

function optionsOf(
  request: OriginAddRequest,
  old: OriginSetting | undefined,
  owner: Pick<Inode, "uid" | "gid">,
  clusterId: string,
): Options {
  const writer = request.hasWriteBack === undefined ? old?.writer : request.hasWriteBack ? clusterId : undefined;
  const options: Options = {
    url: cleanUrl(request.url),
    endpoint: cleanEndpoint(request.endpoint ?? old?.endpoint ?? ""),
    region: (request.region ?? old?.region ?? "").trim().toLowerCase(),
    profile: (request.profile ?? old?.profile ?? "").trim(),
    refreshMs: request.refreshMs ?? old?.refreshMs ?? refreshMsDefault,
    sizeBytes: request.sizeBytes ?? old?.sizeBytes ?? 0,
    uid: request.uid ?? old?.uid ?? owner.uid,
    gid: request.gid ?? old?.gid ?? owner.gid,
    isRemoving: false,
    ...(writer !== undefined && { writer }),
  };
  if (options.refreshMs < refreshMsMin || options.refreshMs > refreshMsMax)
    throw refusal("INVALID", "the time between two listings is out of range", "give --refresh from 1s to 1y");
  if (!/^[\w-]*$/.test(options.region)) throw refusal("INVALID", `${shownText(options.region)} is no region`, "write it as eu-west-1");
  if (Math.max(options.uid, options.gid) > idMax) throw refusal("INVALID", "no user or group has that number", `use 0 to ${idMax}`);
  if (writer !== undefined && !isExported(options.url))
    throw refusal("INVALID", `${shownText(options.url)} has a name that cfs keeps for itself`, "use another prefix");
  if (old === undefined) return options;
  const remove = `first run: cfs admin origin remove ${shownName(old.path)}`;
  if (old.isRemoving) throw refusal("BUSY", `the removal of ${shownText(old.url)} has not ended`, remove);
  if (old.url !== options.url) throw refusal("EXISTS", `${shownName(old.path)} shows ${shownText(old.url)}`, remove);
  if (old.uid !== options.uid || old.gid !== options.gid) throw refusal("INVALID", "the owner of an origin cannot change", remove);
  if ((old.writer === undefined) !== (writer === undefined)) throw refusal("INVALID", "an origin cannot get or lose write-back", remove);
  return options;
}

/** `inode`: the directory itself, or the one that it is to be made in. */
function mustBeFree(path: string, inode: Inode, isNew: boolean): void {
  const shown = shownName(path);
  if (hasOrigin(inode)) throw refusal("INVALID", `${shown} lies in an origin`, "choose a directory outside of it");
  if (isCached(inode)) throw refusal("INVALID", `${shown} belongs to a cache directory`, "choose a directory outside of it");
  if (isSealed(inode)) throw refusal("NOT_PERMITTED", `${shown} is immutable or append-only, or its directory is`, "see: lsattr -d");
  if (isNew) return;
  const next = "name a new or an empty directory";
  if (inode.ino === rootInode) throw refusal("INVALID", "the root of the file system cannot show a bucket", next);
  if (isKeptTop(inode)) throw refusal("INVALID", `${shown} has a retention default`, next);
  if (inode.entryCount > 0) throw refusal("NOT_EMPTY", `${shown} is not empty`, next);
}

async function mustBeUsable(host: OriginHost, options: Options): Promise<void> {
  const { engine, tier } = host.node.parts;
  const ofTier = tier();
  if (ofTier !== null && overlaps(ofTier, options))
    throw refusal("INVALID", `${shownText(options.url)} overlaps ${shownText(ofTier.url)}, which the S3 tier owns`, "use another prefix");
  const found = await host.callsOf.everywhere(async (calls, node) => ({
    node,
    error: await calls.originProbe(options, options.writer !== undefined),
  }));
  const failed = found.filter(({ error }) => error !== null);
  const { node, error = null } = failed[0] ?? {};
  if (error === null) return;
  const where = failed.length === engine.shards.team.nodes.length ? "" : `on server ${node}: `;
  throw new CfsError(error.code, where + error.text, { details: error.details });
}

/** Inside a turn of the keeper. Returns the id of the origin. */
export async function addOrigin(host: OriginHost, request: OriginAddRequest): Promise<number> {
  const { node, keeper, callsOf } = host;
  const { engine, random } = node.parts;
  if ((engine.shards.first.state.superblock()?.rulesVersion ?? 1) < rulesWithOrigins)
    throw refusal("NOT_SUPPORTED", "origins need cfs 0.5.0 on all servers", "complete the upgrade; see: cfs admin status");
  const existing = await unless(["NOT_FOUND"], () => directoryAt(engine.views, live, request.path));
  const place: Directory = existing ?? (await directoryAt(engine.views, live, posix.dirname(request.path)));
  const name = bytesOfText(posix.basename(request.path));
  const path = existing?.path ?? posix.join(place.path, name);
  const inode = await engine.views.inode(live, place.root);
  if (inode === null) throw new CfsError("NOT_FOUND", `${shownName(place.path)} has been deleted`);
  const old = existing === null || !hasOrigin(inode) ? undefined : node.settings.find(({ root }) => root === place.root);
  if (old === undefined) mustBeFree(path, inode, existing === null);
  if (existing === null && !isUsableName(name)) throw refusal("INVALID", `${shownName(name)} cannot be its name`, "choose another one");
  if (old === undefined && node.settings.length >= originsMax)
    throw refusal("INVALID", `a file system has at most ${originsMax} origins`, "remove one, or add a shorter prefix");
  const options = optionsOf(request, old, inode, node.parts.clusterId);
  await mustBeUsable(host, options);
  if (old !== undefined) return keeper.store(old.id, { ...old, ...options, path }).then(() => old.id);

  if (existing === null) await callsOf.ofInode(place.root).originMake(place.root, name as Name, options);
  const { root } = existing ?? (await directoryAt(engine.views, live, request.path));
  const id = 1 + Math.floor(random.next() * 2 ** 32) * 2 ** 16 + Math.floor(random.next() * 2 ** 16);
  await keeper.store(id, { id, root, path, ...options });
  host.wake();
  try {
    await callsOf
      .ofInode(root)
      .originMarkTop(root, { id, key: partsOfUrl(options.url).prefix, etag: "", serial: 0 }, options.writer !== undefined, {
        uid: options.uid,
        gid: options.gid,
      });
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_EMPTY") throw reason;
    await keeper.store(id, null);
    throw refusal("NOT_EMPTY", `${shownName(path)} is not empty`, "name a new or an empty directory");
  }
  return id;
}
