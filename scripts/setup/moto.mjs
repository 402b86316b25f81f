/** moto, the second S3 server of the tests, in a Python environment of its own in .toolchain. */
import { join } from "node:path";
import { isStamped, root, run, say, writeStamp } from "./step.mjs";

const packages = ["Flask==3.1.3", "flask-cors==6.0.5", "moto[s3]==5.2.5"];

export async function installMoto() {
  const folder = join(root, ".toolchain", "moto");
  if (isStamped("moto", packages.join(" "))) return;
  say("installing moto, an S3 server for the tests");
  const cure = "The tests need Python 3.10 or later with venv, and access to PyPI.";
  await run("python3", ["-m", "venv", "--clear", folder], { cure });
  await run(join(folder, "bin", "pip"), ["install", "--quiet", "--no-compile", ...packages], { cure });
  writeStamp("moto", packages.join(" "));
}
