// Prints the command, role and request of every action of the web UI, and of every operation that a problem suggests.
import assert from "node:assert";
import { readFileSync } from "node:fs";
import * as stackActions from "../../../manager/page/assets/actions.js";
import * as clusterActions from "../../../manager/page/assets/cluster-actions.js";

const { actionFor, ...builders } = { ...stackActions, ...clusterActions };

// The arguments to try, by builder. The others take a stack.
const examples = {
  approve: [["p-1"]],
  promote: [["shop"], ["shop/web"]],
  rollback: [["shop"], ["shop", "c-7"]],
  scale: [["shop/web", 7]],
  drain: [["w1"]],
  pause: [["w1"]],
  activate: [["w1"]],
  retryCertificate: [["shop.example.org"]],
  extendPreview: [["pr-42"], ["pr-42", "src-1"]],
  resetPreview: [["pr-42"], ["pr-42", "src-1"]],
  removePreview: [["pr-42"], ["pr-42", "src-1"]],
};
const actions = Object.entries(builders).flatMap(([name, build]) => (examples[name] ?? [["shop"]]).map((args) => build(...args)));

const suggested = readFileSync(new URL("../../../manager/status/testdata/actions.json", import.meta.url), "utf8");
for (const { command, action } of suggested.trim().split("\n").map((line) => JSON.parse(line))) {
  assert.equal(actionFor(action)?.command, command);
  actions.push(actionFor(action));
}

const buttons = [];
for (const { command, role = "operator", clusterWide, send } of actions) {
  globalThis.fetch = async (url, { method, body }) => {
    buttons.push({ command, role, clusterWide, request: { method, url: `/${url}`, body: body && JSON.parse(body) } });
    return Response.json({});
  };
  await send();
}
console.log(JSON.stringify(buttons));
