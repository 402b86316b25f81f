/** The Python programs of the tests, each group in an environment of its own in .toolchain. */
import { join } from "node:path";
import { isStamped, root, run, say, writeStamp } from "./step.mjs";

async function install(name, what, packages) {
  const folder = join(root, ".toolchain", name);
  if (isStamped(name, packages.join(" "))) return;
  say(`installing ${what} for the tests`);
  const cure = "The tests need Python 3.11 or later with venv, and access to PyPI.";
  await run("python3", ["-m", "venv", "--clear", folder], { cure });
  await run(join(folder, "bin", "pip"), ["install", "--quiet", "--no-compile", ...packages], { cure });
  writeStamp(name, packages.join(" "));
}

export function installMoto() {
  return install("moto", "the S3 server moto", ["Flask==3.1.3", "flask-cors==6.0.5", "moto[s3]==5.2.5"]);
}

export function installS3Clients() {
  // The client of Mountpoint has no build for later Pythons, where its test is skipped.
  const mountpoint = "s3torchconnectorclient==1.5.0; python_version < '3.15'";
  return install("s3-clients", "S3 clients", ["awscli==1.46.2", "boto3==1.45.8", "botocore==1.45.8", "pyarrow==27.0.0", mountpoint]);
}

export function installPythonChecks() {
  return install("python-checks", "ruff and mypy", ["mypy==2.5.0", "ruff==0.17.8"]);
}

/** For test/python and test/bench/libraries. */
export function installPythonUsers() {
  const packages = ["fsspec==2026.9.0", "pandas==3.1.2", "pyarrow==27.0.0", "pytest==9.2.0", "s3fs==2026.9.0"];
  return install("python-users", "fsspec, pandas and pytest", packages);
}

/** For test/python. The version is the least that scripts/package/wheel.ts allows. */
export function installOldestFsspec() {
  return install("python-oldest", "the oldest fsspec", ["fsspec==2024.12.0", "pytest==9.2.0"]);
}
