/**
 * Writes the events of commands. Mounts know nothing of this.
 *
 * Invariant: a directory still has its old parent and rights when its event is written.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName } from "../access/acl.ts";
import type { Rename, Write } from "../commands.ts";
import type { Inode } from "../state/records.ts";
import type { State } from "../state/state.ts";
import { noName } from "./feed-format.ts";
import type { DirectoryFacts, FeedEvent } from "./feed-records.ts";
import type { FeedState } from "./feed-state.ts";

export type Change = Pick<Write, "caller" | "time">;
export type ChangeKind = "written" | "attributes" | "accessed";
type NameKind = "created" | "linked" | "deleted";

export function directoryFactsOf(state: Pick<State, "xattr">, { ino, mode, uid, gid, parent, home, xattrNames }: Inode): DirectoryFacts {
  const acl = xattrNames.includes(accessAclName) ? state.xattr(ino, accessAclName) : null;
  return { mode, uid, gid, parent, name: home?.name ?? noName, acl };
}

function eventOf(kind: FeedEvent["kind"], { caller, time }: Change, inode: Inode, directory: InodeNumber | 0, name: Name): FeedEvent {
  const timeMs = Math.min(Math.max(time.sec * 1e3 + Math.floor(time.nsec / 1e6), 0), Number.MAX_SAFE_INTEGER);
  const { ino, kind: type } = inode;
  return {
    kind,
    timeMs,
    uid: caller.uid,
    ino,
    type,
    directory,
    name,
    fromDirectory: 0,
    fromName: noName,
    isExchange: false,
    replacedIno: 0,
  };
}

/** `changed`: inodes that lose their place or their rights, each with the name that it has. */
function add(state: State, feed: FeedState, event: FeedEvent, changed: readonly (readonly [Inode | null, Name])[] = []): void {
  const { transaction } = feed;
  const cause = transaction?.isOwn === false ? { id: transaction.id, step: transaction.stepCount++ } : null;
  const inos: InodeNumber[] = [];
  for (const [inode, name] of changed) {
    if (inode?.kind !== "directory" || state.contentOf(inode.ino) === null) continue;
    feed.savePast(inode.ino, { ...directoryFactsOf(state, inode), name, number: feed.count, cause });
    inos.push(inode.ino);
  }
  if (cause === null) feed.add(event);
  else if (inos.length > 0) feed.add({ kind: "part", inos });
}

export function noteName(state: State, kind: NameKind, command: Change, inode: Inode, parent: InodeNumber, name: Name): void {
  const feed = state.content?.feed;
  if (feed?.isOn !== true) return;
  add(state, feed, eventOf(kind, command, inode, parent, name), kind === "deleted" ? [[inode, name]] : undefined);
}

export function noteRename(state: State, command: Rename, moved: Inode, target: Inode | null, isExchange: boolean): void {
  const feed = state.content?.feed;
  if (feed?.isOn !== true) return;
  const from = { fromDirectory: command.parent, fromName: command.name, isExchange, replacedIno: target?.ino ?? 0 } as const;
  add(state, feed, { ...eventOf("renamed", command, moved, command.newParent, command.newName), ...from }, [
    [moved, command.name],
    [target, command.newName],
  ]);
}

/** A file without a name makes no events. */
export function noteChange(state: State, kind: ChangeKind, command: Change, inode: Inode): void {
  const feed = state.content?.feed;
  if (feed?.isOn !== true || inode.nlink === 0) return;
  // Each shard of a transaction has to count the same events.
  if (feed.transaction === null && feed.isRepeat(inode.ino, { kind, type: inode.kind })) return;
  const { parent = 0, name = noName } = inode.home ?? {};
  add(state, feed, eventOf(kind, command, inode, parent, name), kind === "attributes" ? [[inode, name]] : undefined);
}
