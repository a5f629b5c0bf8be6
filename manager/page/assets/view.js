// @ts-nocheck
// Shared components and hooks. Strings are always rendered as text; no module interprets them as HTML.
import { h, Component } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import htm from "htm";
import { now } from "./time.js";

export const html = htm.bind(h);
export { useEffect, useLayoutEffect, useRef, useState };

// memo re-renders a component only when a prop changes (shallow comparison).
export function memo(component) {
  return class extends Component {
    shouldComponentUpdate(next) {
      const names = new Set([...Object.keys(next), ...Object.keys(this.props)]);
      return [...names].some((name) => next[name] !== this.props[name]);
    }
    render() {
      return component(this.props);
    }
  };
}

// Each tone has its own icon, so that status does not depend on color alone.
const shapes = {
  good: "M2.5 6.5 5 9l4.5-6",
  busy: "M6 2.2a3.8 3.8 0 1 0 3.8 3.8",
  wait: "M6 2.3v4.2M6 9.5v.1",
  bad: "M3 3l6 6M9 3l-6 6",
  calm: "M3 6h6",
};

const Shape = ({ tone }) => html`
  <svg class="shape" viewBox="0 0 12 12" aria-hidden="true"><path d=${shapes[tone]} /></svg>`;

const icons = {
  stacks: "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3",
  previews: "M1 8q7-9 14 0q-7 9-14 0M6 8a2 2 0 1 0 0-.1",
  plan: "M3 2h10v12H3zM6 6.5h4M8 4.5v4M6 11h4",
  builds: "M2 9h12v5H2zM8 9v5M5 9V3h6v6",
  images: "M8 1.5l6 3v7l-6 3-6-3v-7zM2 4.5l6 3 6-3M8 7.5v7",
  routes: "M2 8a6 6 0 1 0 0-.01M2 8h12M8 2q-5 6 0 12q5-6 0-12",
  volumes: "M3 4a5 2 0 0 0 10 0a5 2 0 0 0-10 0v8a5 2 0 0 0 10 0V4M3 8a5 2 0 0 0 10 0",
  cron: "M2 8a6 6 0 1 0 0-.01M8 5v3l2 2",
  variables: "M2 11a3 3 0 1 0 0-.1M7 9l6-7M11 5l2 2",
  terminal: "M2 4l4 4-4 4M8 12h6",
  machines: "M2 2h12v5H2zM2 9h12v5H2zM4.5 4.5h1M4.5 11.5h1",
  sources: "M4 2v12M4 11q8 0 8-5M10 4a2 2 0 1 0 0-.1",
  events: "M1 8h3l2-5 4 10 2-5h3",
};

export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d=${icons[name]} /></svg>`;

// toneOf maps a CLI status word to its severity.
export function toneOf(word) {
  switch (word) {
    case "healthy": case "synced": case "ready": case "active": case "complete": case "ok": case "valid": case "succeeded":
      return "good";
    case "rolling": case "progressing": case "rolling-back": case "starting": case "preparing": case "prepared": case "assigned": case "new": case "restoring": case "ROLL":
    case "building": case "copying": case "upgrading":
      return "busy";
    case "down": case "failed": case "rolled-back": case "refused": case "rejected": case "lost": case "FAIL": case "DENY": case "DOWN": case "NODE": case "GIT":
    case "backup-failed": case "backup-overdue": case "drill-failed": case "restore-failed": case "build-failed":
      return "bad";
    case "degraded": case "waiting": case "paused": case "suspended": case "stale": case "detached": case "unknown": case "drained": case "superseded": case "ASK": case "WAIT": case "HOLD":
    case "WARN": case "backup-at-risk": case "standby-stale": case "failover": case "no-copy":
      return "wait";
  }
  return "calm";
}

export const StatusBadge = ({ word, label = word, tone = toneOf(word) }) => html`
  <span class="word ${tone}"><${Shape} tone=${tone} />${label}</span>`;

const maxSummary = 200; // characters

// summarize returns a message's prefix and its last line that has a letter, like swarm.TaskStatus.Summary.
export function summarize(text) {
  const [first, ...rest] = text.split("\n");
  const last = rest.findLast((line) => /\p{L}/u.test(line));
  const summary = last ? `${first.split(": ")[0]}: ${last.trim()}` : first.trim();
  return summary.length > maxSummary ? `${summary.slice(0, maxSummary)}…` : summary;
}

// Command shows a CLI command with a copy button.
export function Command({ text }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return html`<span class="command">
    <code>${text}</code>
    ${navigator.clipboard && html`<button class="copy" onClick=${copy} aria-label="Copy ${text}">${copied ? "copied" : "copy"}</button>`}
  </span>`;
}

// useTick re-renders a component at the given interval and returns the current time.
export function useTick(seconds = 1) {
  const [, tick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || tick((n) => n + 1), seconds * 1000);
    return () => clearInterval(timer);
  }, [seconds]);
  return now();
}

// ErrorMessage shows a request error and its remedy.
export const ErrorMessage = ({ problem }) => html`
  <p class="missing" role="alert">${problem.message}${problem.remedy && html` <span class="muted">→ ${problem.remedy}</span>`}</p>`;
