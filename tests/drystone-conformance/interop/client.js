// @grpc/grpc-js. See the script `run`.

const assert = require("node:assert");
const fs = require("node:fs");
const { promisify } = require("node:util");
const grpc = require("@grpc/grpc-js");

const [address, ...files] = process.argv.slice(2);
const [authority, certificate, key] = files.map((name) => fs.readFileSync(name));
const { createSsl, createInsecure } = grpc.credentials;
const client = new grpc.Client(address, key ? createSsl(authority, key, certificate) : createInsecure());
const codec = [(text) => Buffer.from(text, "latin1"), (bytes) => bytes.toString("latin1")];

function call(method, request) {
  return promisify(client.makeUnaryRequest).call(client, `/etcdserverpb.${method}`, ...codec, request);
}

function stream(method) {
  const requests = client.makeBidiStreamRequest(`/etcdserverpb.${method}`, ...codec);
  const responses = requests[Symbol.asyncIterator]();
  return [requests, async () => (await responses.next()).value];
}

async function main() {
  const [watch, nextEvent] = stream("Watch/Watch");
  watch.write("\x0a\x03\x0a\x01k");
  await nextEvent();
  const [renew, nextRenewal] = stream("Lease/LeaseKeepAlive");
  for (const [length, varint] of [[5, "\x05"], [20000, "\xa0\x9c\x01"], [1000000, "\xc0\x84\x3d"]]) {
    const value = varint + "n".repeat(length);
    await call("KV/Put", "\x0a\x01k\x12" + value);
    assert((await call("KV/Range", "\x0a\x01k")).includes(value));
    assert((await nextEvent()).endsWith(value));
    renew.write("\x08\x07");
    assert((await nextRenewal()).endsWith("\x10\x07\x18\x64"));
  }
  process.exit(0);
}

// Stays if the connection ends before the checks do.
process.exitCode = 1;
main();
