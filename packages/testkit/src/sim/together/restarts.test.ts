/** One call is several requests. Another mount changes a name between them, at the worst moment. */
import { describe, expect, test } from "vitest";

import type { SimKernel } from "./sim-kernel.ts";
import { WaitBed } from "./wait-bed.ts";

type Ask = Parameters<SimKernel["caches"]["link"]["ask"]>;

const text = Buffer.from("whole");

/** Runs `meddle` before each request that `isMoment` picks. */
function before({ caches: { link } }: SimKernel, isMoment: (...request: Ask) => boolean, meddle: () => Promise<unknown>): void {
  const ask = link.ask.bind(link);
  link.ask = async (...request) => {
    if (isMoment(...request)) await meddle();
    return ask(...request);
  };
}

function isLookupOf(wanted: string): (...request: Ask) => boolean {
  return (request, _, name) => request === "lookup" && name === wanted;
}

async function withMounts(work: (here: SimKernel, there: SimKernel) => Promise<void>): Promise<void> {
  const bed = await WaitBed.open({ mountCount: 2 });
  const [here, there] = [bed.kernel(0), bed.kernel(1)];
  await bed.run(async () => {
    for (const path of ["d", "e"]) await there.mkdir(path);
    await work(here, there);
  });
}

describe("a file that another mount replaces after each lookup", () => {
  async function replace(kernel: SimKernel): Promise<void> {
    await kernel.writeFile("d/new", text);
    await kernel.rename("d/new", "d/file");
    await kernel.syncAll();
  }

  test.each<[Ask[0], (kernel: SimKernel) => Promise<unknown>]>([
    ["open", async (kernel) => expect(await kernel.readFile("d/file")).toEqual(text)],
    ["open", (kernel) => kernel.writeFile("d/file", text)],
    ["setattr", (kernel) => kernel.chmod("d/file", 0o600)],
  ])("is still there for the request %s, case %#", (last, call) =>
    withMounts(async (here, there) => {
      await replace(there);
      before(
        here,
        (name) => name === last,
        () => replace(there),
      );
      await call(here);
      expect(await there.readFile("d/file")).toEqual(text);
    }),
  );

  test("is reaped some seconds later", () =>
    withMounts(async (here, there) => {
      await replace(there);
      before(
        here,
        (name) => name === "open",
        () => replace(there),
      );
      const file = await here.open("d/file", "r");
      await file.close();
      const [{ references }, ino] = [here.mounted.vfs, Number(file.inode.nodeid)];
      expect(references.open()).toContain(ino);
      await here.caches.link.pass(6e6);
      expect(references.open()).toEqual([]);
    }));
});

describe.each(["d/taken", "e/taken"])("a rename to %s that another mount makes between the two lookups", (target) => {
  const setUps: Record<string, (here: SimKernel, there: SimKernel) => Promise<unknown>> = {
    "a new source": () => Promise.resolve(),
    "a cached source": (here) => here.stat("d/job"),
    "a source that both have used": (here, there) => here.stat("d/job").then(() => there.chmod("d/job", 0o600)),
    "a source with a second hard link": (_, there) => there.link("d/job", "e/link"),
    "such a source that both have used": (here, there) => here.stat("d/job").then(() => there.link("d/job", "e/link")),
    "a target that is known here": (here, there) => there.writeFile(target, text).then(() => here.stat(target)),
  };

  test.each(Object.entries(setUps))("fails with %s", (_, setUp) =>
    withMounts(async (here, there) => {
      await there.writeFile("d/job", text);
      await setUp(here, there);
      let rival: Promise<unknown> | undefined;
      before(here, isLookupOf("taken"), () => (rival ??= there.rename("d/job", target)));
      await expect(here.rename("d/job", target)).rejects.toMatchObject({ code: "NOT_FOUND" });
      expect(await here.readFile(target)).toEqual(text);
    }),
  );
});

test("a rename that loses against another mount twice takes the source that is there then", () =>
  withMounts(async (here, there) => {
    await there.writeFile("d/job", text);
    let [hasSource, lossCount] = [true, 0];
    before(here, isLookupOf("job"), () => Promise.resolve((hasSource = true)));
    before(here, isLookupOf("taken"), async () => {
      if (!hasSource) return;
      hasSource = false;
      await there.rename("d/job", "d/taken");
      await there.writeFile("d/job", Buffer.from(`job ${++lossCount}`));
    });
    expect(await here.rename("d/job", "d/taken")).toBe(true);
    expect(String(await there.readFile("d/taken"))).toBe("job 2");
  }));

test("a file that has moved between two calls is found, and a rename between its hard links does nothing", () =>
  withMounts(async (here, there) => {
    await there.writeFile("d/0", text);
    for (let at = 0; at < 6; at++) {
      await here.stat(`d/${at}`);
      await there.rename(`d/${at}`, `d/${at + 1}`);
      if (at % 2 === 0) await here.caches.link.pass(200_000);
    }
    await there.link("d/6", "d/link");
    expect(await here.rename("d/6", "d/link")).toBe(false);
    expect(here.caches.link.session.statistics().byOperation["RENAME"]).toBeUndefined();
  }));
