/**
 * The trees in which a file with hard links has names (docs/adr/0097-links-and-loans.md).
 *
 * Only link and rename list a directory, so the list has no name that is gone. It lacks the names
 * that an earlier release has made, and those beyond `linkPlacesMax`: they are the rest.
 * Invariant: unless the rest is mixed, `treesOfLinks` has the tree of each name, and no other.
 */
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "../state/records.ts";
import { linkPlacesMax } from "./tree-records.ts";
import type { LinkPlace, Links } from "./tree-records.ts";
import type { TreeState } from "./tree-state.ts";

type TreeNumber = InodeNumber | 0;

function listedCount({ places }: Links): number {
  return places.reduce((sum, { nameCount }) => sum + nameCount, 0);
}

/** What the inode says about its `nameCount` names. */
export function linksOf({ links, home, tree }: Inode, nameCount: number): Links {
  const unlisted: Links = { places: [], restTree: tree ?? 0, isRestMixed: false };
  // A repair has removed a name, and nobody knows which.
  if (links !== undefined) return listedCount(links) > nameCount ? { ...unlisted, isRestMixed: true } : links;
  return nameCount === 1 && home !== undefined ? withName(unlisted, 0, home.parent, tree ?? 0) : unlisted;
}

export function hasRest(links: Links, nameCount: number): boolean {
  return listedCount(links) < nameCount;
}

/** Some name may lie in a tree that `treesOfLinks` lacks. */
export function isUncertain(links: Links, nameCount: number): boolean {
  return links.isRestMixed && hasRest(links, nameCount);
}

export function treesOfLinks(links: Links, nameCount: number): TreeNumber[] {
  return [...new Set([...(hasRest(links, nameCount) ? [links.restTree] : []), ...links.places.map(({ tree }) => tree)])];
}

function withPlace(links: Links, directory: InodeNumber, changed: (place: LinkPlace) => LinkPlace): Links {
  const places = links.places.map((place) => (place.directory === directory ? changed(place) : place));
  return { ...links, places: places.filter(({ nameCount }) => nameCount > 0) };
}

/** `nameCount` does not include the new name. */
export function withName(links: Links, nameCount: number, directory: InodeNumber, tree: TreeNumber): Links {
  if (links.places.some((place) => place.directory === directory))
    return withPlace(links, directory, (place) => ({ directory, tree, nameCount: place.nameCount + 1 }));
  if (links.places.length < linkPlacesMax) return { ...links, places: [...links.places, { directory, tree, nameCount: 1 }] };
  if (!hasRest(links, nameCount)) return { ...links, restTree: tree, isRestMixed: false };
  return tree === links.restTree ? links : { ...links, isRestMixed: true };
}

export function withoutName(links: Links, directory: InodeNumber): Links {
  return withPlace(links, directory, (place) => ({ ...place, nameCount: place.nameCount - 1 }));
}

/** A file with several names leaves a tree that has a use only for one that is nested in it. */
export function mayLeave(trees: TreeState, from: TreeNumber, to: TreeNumber): boolean {
  const [own] = trees.chainOf(from);
  return own === undefined || trees.isWithin(to, own.root);
}

/** A listing has shown a name in `directory`. That name may be gone by now. */
export function withSighting(trees: TreeState, inode: Inode, directory: InodeNumber, tree: TreeNumber): Links {
  const links = withPlace(linksOf(inode, inode.nlink), directory, (place) => ({ ...place, tree }));
  if (!hasRest(links, inode.nlink) || tree === links.restTree) return links;
  return { ...links, restTree: mayLeave(trees, links.restTree, tree) ? tree : links.restTree, isRestMixed: true };
}

/**
 * The one tree for quotas, tenants and dedupe. The file stays where it is while it has a name
 * there, unless another name lies below a further quota or tenant.
 */
export function chargedTree(trees: TreeState, present: TreeNumber, named: readonly TreeNumber[]): TreeNumber {
  const isDeeper = (from: TreeNumber, to: TreeNumber): boolean =>
    from !== to && trees.chainOf(to).length > trees.chainOf(from).length && mayLeave(trees, from, to);
  return named.reduce((best, tree) => (isDeeper(best, tree) ? tree : best), named.includes(present) ? present : (named[0] ?? present));
}

/** Whether the inode has still to learn that it has a name in `directory`, which lies in `tree`. */
export function lacksSighting(inode: Inode, directory: InodeNumber, tree: TreeNumber): boolean {
  if (inode.kind === "directory" || inode.nlink === 0) return false;
  const links = linksOf(inode, inode.nlink);
  if (links.places.some((place) => place.directory === directory && place.tree !== tree)) return true;
  return hasRest(links, inode.nlink) && (links.isRestMixed ? inode.nlink === 1 : links.restTree !== tree);
}
