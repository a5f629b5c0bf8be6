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
  wait: "M4 3v6M8 3v6",
  bad: "M3 3l6 6M9 3l-6 6",
  calm: "M3 6h6",
};

export const Shape = ({ tone }) => html`
  <svg class="shape" viewBox="0 0 12 12" aria-hidden="true"><path d=${shapes[tone]} /></svg>`;

// toneOf maps a CLI status word to its severity.
export function toneOf(word) {
  switch (word) {
    case "healthy": case "synced": case "ready": case "active": case "complete": case "ok": case "valid": case "succeeded":
      return "good";
    case "rolling": case "progressing": case "rolling-back": case "starting": case "preparing": case "prepared": case "assigned": case "new": case "restoring": case "ROLL":
    case "building": case "copying":
      return "busy";
    case "down": case "failed": case "rolled-back": case "refused": case "rejected": case "lost": case "FAIL": case "DENY": case "DOWN": case "NODE": case "GIT":
    case "backup-failed": case "backup-overdue": case "drill-failed": case "restore-failed": case "build-failed":
      return "bad";
    case "degraded": case "waiting": case "paused": case "suspended": case "stale": case "unknown": case "drained": case "superseded": case "ASK": case "WAIT": case "HOLD":
    case "WARN": case "backup-at-risk": case "standby-stale": case "failover": case "no copy":
      return "wait";
  }
  return "calm";
}

export const StatusBadge = ({ word }) => html`
  <span class="word ${toneOf(word)}"><${Shape} tone=${toneOf(word)} />${word}</span>`;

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

// ProgressBar shows progress as part out of a total.
export const ProgressBar = ({ part, of, label }) => html`
  <progress class="bar" value=${part} max=${of || 1} aria-label=${label}></progress>`;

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

// ExternalLink links to a service's URL. Only http and https URLs become links.
export function ExternalLink({ url }) {
  const known = URL.canParse(url) && ["http:", "https:"].includes(new URL(url).protocol);
  return known ? html`<a href=${url} rel="noreferrer" target="_blank">${url}</a>` : html`<span>${url}</span>`;
}
