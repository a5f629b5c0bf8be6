// @ts-nocheck
// The Volumes tab of a stack. Unlike the Volumes page, it needs no cluster-wide access.
import { html, StatusBadge } from "./view.js";
import { age, detail, linkTo, Table, useResource } from "./list-page.js";

const describeCopy = (copy, wanted) => (copy ? html`${copy.complete ? "complete" : age(copy.taken)} <span class="muted">on ${copy.where}</span>` : wanted && "none");

// The API reports a major upgrade of PostgreSQL as a restore.
export const wordFor = (state, restore) => (state === "restoring" && restore?.upgrade ? "upgrading" : state);

export const statesOf = ({ state, protection }) =>
  [...new Set([state, ...protection?.problems ?? []])].filter(Boolean).map((word) => wordFor(word, protection?.restore));

export const protectionColumns = {
  "Newest backup": ({ protection }) => describeCopy(protection?.newest?.kind === "window" ? protection.newest : protection?.backup, protection?.wantsBackup),
  "Standby copy": ({ protection }) => describeCopy(protection?.standby, protection?.wantsStandby),
  "Last restored": ({ protection }) => (protection?.neverRestored ? html`own backups never restored${detail(protection.drillSkipped)}` : age(protection?.verified)),
};

export function StackVolumes({ stack, changed }) {
  const [resources, problem] = useResource(`v1/stacks/${encodeURIComponent(stack.name)}/resources`, {}, changed);
  const volumes = resources?.filter(({ kind }) => kind === "volume")
    .map((volume) => ({ ...volume, protection: stack.volumes?.find((item) => item.volume === volume.name) }));
  return html`<section class="list-page" aria-label="Volumes">
    <${Table} rows=${volumes} problem=${problem} empty="No service of this stack mounts a named volume." columns=${{
      Volume: ({ name }) => html`<a href=${linkTo("volumes", name)}>${name}</a>`,
      State: ({ runtime, protection }) => statesOf({ state: runtime, protection }).map((word) => html`<${StatusBadge} word=${word} /> `),
      Location: (volume) => volume.detail,
      "Used by": ({ id }) => resources.filter(({ uses }) => uses?.includes(id)).map(({ name }) => name).join(", "),
      ...protectionColumns,
    }} />
  </section>`;
}
