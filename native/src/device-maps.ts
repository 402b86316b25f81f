/**
 * Where the containers of a raw device lie, for the drive threads (crates/drive/src/maps.rs).
 * It forgets some when it is full, and then the event loop reads those.
 */
import { loadAddon } from "./binding.ts";

export interface MapsBinding {
  set(container: number, extents: Float64Array): void;
  has(container: number): boolean;
}

interface MapsAddon {
  readonly MapsBinding: new (bytesMax: number) => MapsBinding;
}

export class DeviceMaps {
  readonly binding: MapsBinding;

  constructor(bytesMax: number) {
    this.binding = new (loadAddon() as MapsAddon).MapsBinding(bytesMax);
  }

  /**
   * Three numbers for each extent: its block in the container and on the device, and its blocks.
   */
  set(container: number, extents: readonly number[]): void {
    this.binding.set(container, new Float64Array(extents));
  }

  has(container: number): boolean {
    return this.binding.has(container);
  }
}
