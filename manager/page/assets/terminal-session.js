// @ts-nocheck
// Connects xterm.js to a process over a WebSocket. Package frames defines the protocol.
import { Terminal } from "@xterm/xterm";
import { FitAddon } from "@xterm/addon-fit";
import { APIError, getJSON, withQuery } from "./ask.js";
import { loadStyle } from "./lazy.js";

const kinds = { stdin: 1, resize: 3, stdout: 4, stderr: 5, exit: 6, error: 7 };
const headerSize = 5, maxPayload = 16 << 10;
const maxBacklog = 8 << 20; // bytes; a WebSocket has no backpressure

// The vendored xterm.js creates this element instead of <style>, which the content security policy
// forbids. See scripts/page-libraries.
customElements.define("adopted-style", class extends HTMLElement {
  sheet = new CSSStyleSheet();
  set textContent(rules) { this.sheet.replaceSync(rules); }
  connectedCallback() { document.adoptedStyleSheets = [...document.adoptedStyleSheets, this.sheet]; }
  disconnectedCallback() { document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => sheet !== this.sheet); }
});

await loadStyle("vendor/xterm.css");

// openSession shows a terminal in element and runs the command. onClose is called once, with { text }
// or { problem }, unless the session was disposed.
export function openSession(element, { target, command, screenReader }, { onOpen, onClose, onLeave }) {
  const terminal = new Terminal({
    fontFamily: getComputedStyle(element).getPropertyValue("--mono"), fontSize: 14, scrollback: 5000, minimumContrastRatio: 4.5,
    screenReaderMode: screenReader, linkHandler: { activate() {} }, // containers do not get to open links
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  fit.fit();
  const resizes = new ResizeObserver(() => fit.fit());
  resizes.observe(element);

  const url = new URL(withQuery("v1/terminal", { target, command, rows: terminal.rows, cols: terminal.cols }), location.href);
  url.protocol = url.protocol.replace("http", "ws");
  const socket = Object.assign(new WebSocket(url), { binaryType: "arraybuffer" });
  let opened = false, ended = false;
  const end = (outcome) => {
    if (!ended && outcome) onClose(outcome);
    ended = true;
    socket.close();
  };
  socket.onopen = () => { opened = true; terminal.focus(); onOpen(); };
  socket.onclose = async () => ended || end({ problem: opened ? new Error("the connection was lost") : await handshakeError() });
  sendInput(terminal, socket);
  showOutput(terminal, socket, end);
  terminal.attachCustomKeyEventHandler((event) => {
    if (event.key !== "Tab" || !event.shiftKey) return !ended;
    event.preventDefault();
    if (event.type === "keydown") onLeave();
    return false;
  });
  return {
    close: () => end({ text: "Disconnected." }),
    dispose() { end(); resizes.disconnect(); terminal.dispose(); },
  };
}

// handshakeError repeats the request without the upgrade, because browsers hide why a handshake failed.
const handshakeError = () => getJSON("v1/terminal").catch((error) => error);

function sendInput(terminal, socket) {
  const send = (kind, data) => {
    for (let at = 0; at < data.length && socket.readyState === WebSocket.OPEN; at += maxPayload) {
      const payload = data.slice(at, at + maxPayload);
      socket.send(Uint8Array.from([kind, 0, 0, payload.length >> 8, payload.length, ...payload]));
    }
  };
  terminal.onData((text) => send(kinds.stdin, new TextEncoder().encode(text)));
  terminal.onBinary((text) => send(kinds.stdin, Uint8Array.from(text, (char) => char.charCodeAt(0))));
  terminal.onResize(({ rows, cols }) => send(kinds.resize, [rows >> 8, rows, cols >> 8, cols]));
}

function showOutput(terminal, socket, end) {
  let backlog = 0;
  socket.onmessage = ({ data }) => {
    const frame = new DataView(data), payload = new Uint8Array(data, headerSize);
    switch (frame.getUint8(0)) {
      case kinds.exit:
        return end({ text: `The process exited with code ${frame.getInt32(headerSize)}.` });
      case kinds.error:
        return end({ problem: new APIError(502, JSON.parse(new TextDecoder().decode(payload))) });
      case kinds.stdout: case kinds.stderr:
        backlog += payload.length;
        terminal.write(payload, () => { backlog -= payload.length; });
    }
    if (backlog > maxBacklog) end({ problem: { message: "the process writes faster than the browser can display", remedy: "use `gitswarm exec`" } });
  };
}
