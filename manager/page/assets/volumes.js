// The newest usable copy of each volume that has backups or a standby copy, like `gitswarm status`.
import { html, useTick, StatusBadge } from "./view.js";
import { ago } from "./time.js";

export function Volumes({ stacks }) {
  useTick();
  const byName = new Map(stacks.flatMap((stack) => stack.volumes ?? []).map((volume) => [volume.volume, volume]));
  if (!byName.size) return null;
  const volumes = [...byName.values()].sort((a, b) => !a.problems - !b.problems || a.volume.localeCompare(b.volume, "en", { numeric: true }));
  return html`<section aria-labelledby="volumes">
    <h2 id="volumes">Backups and standby copies</h2>
    <table class="volumes">
      <thead><tr><th>Volume</th><th>State</th><th>Newest backup</th><th>Standby copy</th><th>Last restored</th></tr></thead>
      <tbody>${volumes.map((volume) => html`<tr key=${volume.volume}>
        <th scope="row"><a href="#/volumes/${encodeURI(volume.volume)}">${volume.volume}</a></th>
        <td>${(volume.problems ?? [volume.newest ? "ok" : "no copy"]).map((word) => html`<${StatusBadge} word=${word} /> `)}</td>
        <td data-label="backup">${describe(volume.backup, volume.wantsBackup)}</td>
        <td data-label="standby">${describe(volume.standby, volume.wantsStandby)}</td>
        <td data-label="restored">${volume.neverRestored ? "never restored" : ago(volume.verified) || "–"}</td>
      </tr>`)}</tbody>
    </table>
  </section>`;
}

function describe(copy, wanted) {
  if (!copy) return wanted ? "none" : "–";
  return html`${copy.complete ? "complete" : ago(copy.taken)} <span class="muted">on ${copy.where}</span>`;
}
