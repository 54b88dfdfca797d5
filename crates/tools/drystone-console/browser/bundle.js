// Builds the libraries into `assets/`, where they are committed: the binary needs no Node.js to build.
// With `--check` it fails if a committed file differs.

import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const here = fileURLToPath(new URL(".", import.meta.url));

const { outputFiles, metafile } = await build({
  absWorkingDir: here,
  entryPoints: [
    { in: "libraries/codemirror.js", out: "codemirror.min" },
    { in: "libraries/uplot.js", out: "uplot.min" },
    { in: "node_modules/uplot/dist/uPlot.min.css", out: "uplot.min" },
  ],
  outdir: "../assets", bundle: true, minify: true, format: "esm", target: "es2022", legalComments: "none", metafile: true, write: false,
  banner: { js: "// Built by browser/bundle.js. The licenses are in licenses.txt." },
});

const packages = new Set(Object.keys(metafile.inputs).flatMap((path) => path.match(/^node_modules\/(@[^/]+\/)?[^/]+/)?.[0] ?? []));
const licenses = [...packages].sort().map((path) => {
  const folder = join(here, path);
  const { name, version } = JSON.parse(readFileSync(join(folder, "package.json")));
  const file = readdirSync(folder).find((it) => it.startsWith("LICENSE"));
  return `${name} ${version}\n\n${readFileSync(join(folder, file), "utf8").replaceAll("\r", "").trim()}\n`;
});

for (const { path, text } of [...outputFiles, { path: join(here, "../assets/licenses.txt"), text: licenses.join("\n---\n\n") }]) {
  if (process.argv.includes("--check")) assert(readFileSync(path, "utf8") === text, `${path} is out of date: run \`npm run bundle\``);
  else writeFileSync(path, text);
}
