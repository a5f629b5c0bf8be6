// @ts-nocheck
// Links to a stack's sites, and to its commits and pull requests on the forge.
import { html } from "./view.js";
import { live } from "./live.js";
import { shortRevision } from "./time.js";

export const sourceOf = (stack) => live.sources.get(stack.preview?.source ?? stack.source);
export const environmentOf = (stack) => (stack.preview ? "previews" : sourceOf(stack)?.environment ?? "");

// repositoryURL derives a repository's web address from its HTTP or SSH clone URL, without credentials.
export function repositoryURL(clone = "") {
  const address = clone.replace(/^ssh:\/\/([^/:]+)(?::\d+)?\//, "https://$1/").replace(/^[\w.-]+@([^/:]+):\/?/, "https://$1/");
  if (!/^https?:\/\//.test(address) || !URL.canParse(address)) return "";
  const { origin, pathname } = new URL(address);
  return origin + pathname.replace(/(\.git)?\/*$/, "");
}

const link = (url, text) => html`<a href=${url} rel="noreferrer" target="_blank">${text}</a>`;

// Commit links a revision, unless it was applied from a directory instead of the source's branch.
export function Commit({ stack, revision = stack.revision }) {
  const source = sourceOf(stack), base = repositoryURL(source?.url);
  const [branch, commit] = (revision ?? "").split("@sha1:");
  const text = html`<code>${shortRevision(revision) || "–"}</code>`;
  if (!base || !commit || !(stack.preview || source.head?.startsWith(`${branch}@`))) return text;
  return link(`${base}/${base.includes("//bitbucket.org/") ? "commits" : "commit"}/${commit}`, text);
}

// PullRequest links the pull request of a preview, or the one that a merge commit's subject names.
export function PullRequest({ stack, subject = "" }) {
  const base = repositoryURL(sourceOf(stack)?.url), { ref = "", name } = stack.preview ?? {};
  const [, number] = /^refs\/[\w-]+\/(\d+)\/head$/.exec(ref) ?? /^pr-(\d+)$/.exec(name) ?? /(?:pull request #|\([#!](?=\d+\)))(\d+)/.exec(subject) ?? [];
  if (!base || !number) return null;
  const { host } = new URL(base);
  const gitlab = host.includes("gitlab") || ref.includes("merge-requests") || subject.includes("(!");
  const path = gitlab ? "-/merge_requests" : host.includes("github") ? "pull" : host === "bitbucket.org" ? "pull-requests" : "pulls";
  return link(`${base}/${path}/${number}`, `PR #${number}`);
}

// portURLs guesses the sites of a stack without routes from published ports that usually serve HTTP.
function portURLs(stack) {
  const ports = stack.services.flatMap((service) => service.published ?? []).flatMap(({ httpPort }) => httpPort ?? []);
  const node = ports.length && [...live.nodes.values()].find((item) => item.state === "ready" && item.address);
  return node ? ports.map((port) => `http://${node.address.replace(/:\d+$/, "")}:${port}`) : [];
}

export const sitesOf = (stack) => (stack.urls ?? portURLs(stack)).filter((url) => /^https?:\/\//.test(url));

export function Sites({ stack, max = 2 }) {
  const urls = sitesOf(stack);
  return html`<span class="sites">
    ${urls.slice(0, max).map((url) => link(url, url.split("//")[1]))}
    ${urls.length > max && html`<span class="muted">+${urls.length - max}</span>`}
  </span>`;
}
