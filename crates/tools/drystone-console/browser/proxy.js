// A reverse proxy with TLS, as a team puts one in front of the console.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:https";
import { join } from "node:path";
import { freeUrl } from "./cluster.js";

/** Starts a console behind it. `rewrite` gives the path and the headers that the console gets. */
export async function behindProxy(context, store, rewrite, ...flags) {
  await store.certificate("proxy");
  const [front, back] = [new URL(await freeUrl()), new URL(await freeUrl())];
  const [key, cert] = ["proxy-key.pem", "proxy.pem"].map((name) => readFileSync(join(store.folder, name)));
  const server = createServer({ key, cert }, (from, to) => {
    const options = { method: from.method, agent: false, ...rewrite(from.url, from.headers) };
    const passed = request(back, options, (answer) => answer.pipe(to.writeHead(answer.statusCode, answer.headers)));
    from.pipe(passed.on("error", () => to.destroy()));
  });
  await once(server.listen(front.port, front.hostname), "listening");
  context.after(() => server.close().closeAllConnections());
  return { url: await store.ui(`--listen=${back.host}`, `--public-url=https://${front.host}/team/console`, ...flags), direct: back.href };
}
