/**
 * Where the volumes of a controller lie (docs/internals/csi.md). These paths are stored in ids, so
 * they never change.
 *
 *     BASE/volumes/KEY              the holder; BASE is ROOT, or ROOT/tenants/NAME
 *     BASE/volumes/KEY/data         what pods see of a file-system volume
 *     BASE/volumes/KEY/data/disk    the image of a block volume
 */
import { blockPrefix } from "../volume-id.ts";
import type { VolumeId } from "../volume-id.ts";
import { isKey } from "./names.ts";

export type Kind = VolumeId["kind"];

export interface Place {
  readonly tenant: string | null;
  readonly key: string;
}

export const folderName = "volumes";
export const dataName = "data";
export const imageName = "disk";

export class Layout {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  base(tenant: string | null): string {
    return tenant === null ? this.root : `${this.root}/tenants/${tenant}`;
  }

  folder(tenant: string | null): string {
    return `${this.base(tenant)}/${folderName}`;
  }

  holder({ tenant, key }: Place): string {
    return `${this.folder(tenant)}/${key}`;
  }

  data(place: Place): string {
    return `${this.holder(place)}/${dataName}`;
  }

  id(place: Place, kind: Kind): string {
    return kind === "block" ? `${blockPrefix}${this.data(place)}/${imageName}` : this.data(place);
  }

  /** The tenant in whose directory the path lies. */
  tenantAt(path: string): string | null {
    const start = this.base("");
    return path.startsWith(start) ? (path.slice(start.length).split("/")[0] ?? null) : null;
  }

  /** Null for a path that does not lie at or below the place of a holder. */
  placeAt(path: string): Place | null {
    const tenant = this.tenantAt(path);
    const start = `${this.folder(tenant)}/`;
    const [key = ""] = path.slice(start.length).split("/");
    return path.startsWith(start) && isKey(key) ? { tenant, key } : null;
  }
}
