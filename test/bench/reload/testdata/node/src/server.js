const http = require("node:http");
const greeting = require("greeting");

http.createServer((request, response) => response.end(greeting("first draft"))).listen(3000);
