/** The rules in which the simulator plants its bugs. */
export interface ReplicaRules {
  /** Whether content stays out of a round. `isFromPeer`: the last merge has written it. */
  isEcho(isFromPeer: boolean): boolean;
  /** Whether this site wins at equal times. */
  winsTie(isFirst: boolean): boolean;
  checkpoint(makeDurable: () => Promise<void>, saveCursor: () => Promise<void>): Promise<void>;
}

export const standardRules: ReplicaRules = {
  isEcho: (isFromPeer) => isFromPeer,
  winsTie: (isFirst) => isFirst,
  checkpoint: (makeDurable, saveCursor) => makeDurable().then(saveCursor),
};
