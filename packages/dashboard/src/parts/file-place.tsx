/**
 * The place that the page Files shows. It is in the address, so Back and a reload work. Paths are
 * spelled by the server, with \xNN for what a page cannot show.
 */
import type { FileFacts } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { base, useCall } from "../api.ts";
import type { Answer, ReplyOf } from "../api.ts";
import { shown } from "../text.ts";
import { Icon } from "./icon.tsx";

export interface Place {
  /** Empty: the top of what the visitor may see. */
  readonly path: string;
  /** Empty: the present. */
  readonly snapshot: string;
}

export function usePlace(): Place {
  const { query } = useLocation();
  const { path = "", snapshot = "" } = query;
  // A mount shows a snapshot at DIRECTORY/.snapshots/NAME, and people copy such paths.
  const [, above, name = "", below = ""] = /^(.*?)\/\.snapshots(?:\/+([^/]*)(.*))?$/s.exec(path) ?? [];
  return above === undefined ? { path, snapshot } : { path: above + below, snapshot: name };
}

/** What the place is, for the panels that do not show its entries. */
export function useListing(): Answer<ReplyOf<"browseDirectory">> {
  return useCall("browseDirectory", { ...usePlace(), limit: 1 }, { everyMs: 10_000 });
}

export function placeLink(place: Partial<Place>): string {
  const given = Object.entries(place).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return `${base}files?${new URLSearchParams(given).toString()}`;
}

export const pathIn = (directory: string, name: string): string => `${directory === "/" ? "" : directory}/${name}`;
export const lastName = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

export function sizeText({ kind, sizeBytes, entryCount, isUnlisted }: FileFacts): string {
  if (isUnlisted) return "not listed yet";
  return kind === "file" ? formatBytes(sizeBytes) : kind === "directory" ? counted(entryCount, "entry", "entries") : kind;
}

export function FileLink({ kind, name, ...place }: Partial<Place> & { readonly kind: string; readonly name: string }): JSX.Element {
  return (
    <a class="file-link" href={placeLink(place)}>
      <Icon name={kind === "directory" ? "files" : "file"} />
      {shown(name)}
    </a>
  );
}
