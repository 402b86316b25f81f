/** A mount has a file alone, and another one appends while an append of the first one waits. */
import { expect, test } from "vitest";

import { WaitBed } from "./wait-bed.ts";

test("an append that loses its lease while it waits lands at the true end", async () => {
  const bed = await WaitBed.open({ mountCount: 3 });
  const [maker, first, second] = bed.kernels;
  for (let leadUs = 0; leadUs < 3_000; leadUs += 250) {
    const path = `${leadUs}/log`;
    const found = await bed.run(async () => {
      await maker.mkdir(`${leadUs}`);
      await maker.writeFile(path, Buffer.from("m"));
      await maker.syncAll();
      const files = [await first.open(path, "a"), await second.open(path, "a")];
      // It brings the lease without the content, so the append has to fetch that.
      await first.chmod(path, 0o666);
      const later = first.caches.link.pass(leadUs).then(() => files[0].write(0, Buffer.from("1")));
      await Promise.all([files[1].write(0, Buffer.from("2")), later]);
      for (const file of files) await file.close();
      return maker.readFile(path);
    });
    expect(["m12", "m21"], `with a lead of ${leadUs} µs`).toContain(found.toString());
  }
});
