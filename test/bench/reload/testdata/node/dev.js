// Restarts the server when its source changes, as nodemon does. `node --watch` of Node.js 18 loses a
// file that is replaced instead of being rewritten.
const { spawn } = require("node:child_process");
const { watch } = require("node:fs");

let server, timer;
const start = () => (server = spawn("node", ["src/server.js"], { stdio: "inherit" }));
const restart = () => (server.kill() ? server.once("exit", start) : start());

watch("src", () => {
  clearTimeout(timer);
  timer = setTimeout(restart, 100);
});
start();
