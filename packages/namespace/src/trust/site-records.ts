/** The directories that this cluster shares with other sites. They lie in the trust book. */

export const sitesMax: number = 16;

export interface SiteChange {
  readonly kind: "setSite";
  readonly id: string;
  /** Only the package `sites` interprets it. An empty text removes the entry. */
  readonly text: string;
}
