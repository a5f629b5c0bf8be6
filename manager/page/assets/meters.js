// @ts-nocheck
// The CPU, memory and disk meters of the node cards. They are loaded after the cards are shown.
import { html, useEffect } from "./view.js";
import { usePolling } from "./answer.js";
import { bytes } from "./bytes.js";

const percent = (share) => `${Math.round(share * 100)}%`;

// MeterSource polls the usage of all nodes, and passes their rendered meters, by node ID, to onChange.
export function MeterSource({ onChange }) {
  const [usage] = usePolling("v1/usage", 15);
  useEffect(() => {
    onChange(Object.fromEntries(Object.entries(usage?.nodes ?? {}).map(([id, [point]]) => [id, point?.memoryTotal > 0 && html`<${Meters} ...${point} />`])));
  }, [usage]);
  return null;
}

const Meters = ({ cpu, memory, memoryTotal, disk, diskTotal }) => html`<div class="meters">
  <${Meter} name="CPU" used=${cpu} /><${Meter} name="Memory" used=${memory} total=${memoryTotal} /><${Meter} name="Disk" used=${disk} total=${diskTotal} />
</div>`;

function Meter({ name, used, total }) {
  const share = used / (total || 1);
  return html`<span class="muted">${name}</span>
    <progress class="bar ${share > 0.9 ? "bad" : share > 0.8 ? "wait" : ""}" value=${share} aria-label=${name} title=${total && `${bytes(used)} of ${bytes(total)}`}></progress>
    <span>${percent(share)}</span>`;
}
