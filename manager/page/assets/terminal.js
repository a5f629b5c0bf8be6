// @ts-nocheck
// A terminal in a running container, like `gitswarm exec`.
import { html, ErrorMessage, useEffect, useRef, useState } from "./view.js";
import { canOperate } from "./operation.js";
import { linkTo, Notice, ListPage, Select, sortedStacks, useResource } from "./list-page.js";

// The target is a stack, a service, a replica or a task ID. Following a link never opens a session.
export function TerminalPage({ names: [target] }) {
  const stacks = sortedStacks().map(({ name }) => name);
  const refusal = !canOperate() ? "The terminal requires the operator role." : !stacks.length && "There are no stacks yet.";
  return html`<${ListPage} title="Terminal" intro=${html`Each session is recorded in <a href="#/events">events</a>, without what you type.`}>
    ${refusal ? html`<${Notice}>${refusal}<//>` : html`<${Terminal} stacks=${stacks} initial=${target ?? stacks[0]} />`}
  <//>`;
}

function Terminal({ stacks, initial }) {
  const [target, setTarget] = useState(initial);
  const [command, setCommand] = useState("sh");
  const [screenReader, setScreenReader] = useState(false);
  const [session, setSession] = useState(null);
  const stack = target.split("/")[0];
  const [tasks, problem] = useResource("v1/tasks", { target: stack });
  const running = tasks?.filter((task) => task.service.startsWith(`${stack}/`) && ["starting", "healthy"].includes(task.state)) ?? [];
  const task = running.find(({ id, service, slot }) => [stack, id, service, `${service}.${slot}`].includes(target));
  const active = Boolean(session) && !session.ended;
  const end = () => setSession((current) => ({ ...current, ended: true }));
  const onSubmit = (event) => {
    event.preventDefault();
    if (active) return end();
    setTarget(task.id);
    setSession({ number: (session?.number ?? 0) + 1, target: task.id, command, screenReader });
  };
  const containers = running.map(({ id, service, slot, hostname }) => [id, `${(slot ? `${service}.${slot}` : id).split("/")[1]} on ${hostname}`]);
  return html`
    <form class="line tools" onSubmit=${onSubmit}>
      <${Select} label="Stack" value=${stack} options=${stacks} onChange=${setTarget} disabled=${active} />
      <${Select} label="Container" value=${task?.id ?? target} options=${task ? containers : [[target, "–"], ...containers]} onChange=${setTarget} disabled=${active} />
      <label>Command <input name="command" value=${command} disabled=${active} spellcheck=${false} autocapitalize="off" onInput=${(event) => setCommand(event.target.value)} /></label>
      <label class="accept"><input type="checkbox" disabled=${active} onChange=${(event) => setScreenReader(event.target.checked)} />Screen reader mode</label>
      <button id="connect" class="main" disabled=${!active && !task}>${active ? "Disconnect" : "Connect"}</button>
    </form>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${tasks && !task && !active && html`<${Notice}>${target} is not running. See <a href=${linkTo("stacks", stack)}>its stack</a> for the reason.<//>`}
    ${session && html`<${Screen} key=${session.number} session=${session} onEnd=${end} />`}`;
}

// Screen keeps showing the output after the session has ended.
function Screen({ session, onEnd }) {
  const element = useRef();
  const connection = useRef(); // a promise, because the emulator is loaded on first use
  const [status, setStatus] = useState({ text: "Connecting…" });
  useEffect(() => {
    const leave = () => document.getElementById("connect")?.focus();
    const onClose = (outcome) => { setStatus(outcome); onEnd(); leave(); };
    const onOpen = () => setStatus({ text: `Connected to ${session.target}. Press Shift+Tab to leave the terminal.` });
    connection.current = import("./terminal-session.js")
      .then(({ openSession }) => element.current && openSession(element.current, session, { onOpen, onClose, onLeave: leave }))
      .catch((error) => onClose({ problem: { message: `failed to load the terminal: ${error.message}`, remedy: "reload the page" } }));
    return () => connection.current.then((open) => open?.dispose());
  }, []);
  useEffect(() => {
    if (session.ended) connection.current.then((open) => open?.close());
  }, [session.ended]);
  return html`
    <p role="status" class="muted">${status.text}</p>
    ${status.problem && html`<${ErrorMessage} problem=${status.problem} />`}
    <div class="console"><div ref=${element}></div></div>`;
}
