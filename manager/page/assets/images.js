// @ts-nocheck
// Newer versions of the running images, like `gitswarm image outdated`.
import { html, StatusBadge, useState } from "./view.js";
import { getJSON } from "./ask.js";
import { useQuery } from "./answer.js";
import { ActionButton } from "./act.js";
import { updateImages } from "./actions.js";
import { Operation } from "./operation.js";
import { detail, ExternalLink, linkTo, ListPage, Table } from "./list-page.js";

const stackOf = (image) => image.service.split("/")[0];
const newerKinds = (image) => ["patch", "minor", "major"].filter((kind) => image[kind]);
const isCurrent = (image) => !image.error && !image.movedTo && !newerKinds(image).length;

export const ImagesPage = () => html`<${ListPage} title="Image updates" clusterWide
  intro=${html`Versions change in git. With <code>x-gitswarm.update</code> on a service, the cluster proposes them for you.`}><${Images} /><//>`;

// Images does not poll, because registries limit the rate of requests.
function Images() {
  const [checks, setChecks] = useState(0);
  const [images, problem] = useQuery("v1/images/outdated", { all: true }, checks);
  const check = async () => {
    await getJSON("v1/images/outdated", { refresh: true });
    setChecks(checks + 1);
    return "Checked.";
  };
  return html`
    <div class="tools"><${Operation} name="Check now" subject="registries" role="viewer" run=${check} /></div>
    <${Table} rows=${images === null ? [] : images?.toSorted((a, b) => isCurrent(a) - isCurrent(b))} problem=${problem} keyOf=${(image) => image.service}
      empty="No service runs an image from a registry." columns=${{
        Service: (image) => html`<a href=${linkTo("stacks", stackOf(image))}>${image.service}</a>`,
        Image: (image) => html`<code>${image.image}</code>`,
        Available: available,
        "Automatic updates": ({ track, updates }) => html`${track ?? "off"}${updates?.map(({ text, url }) => detail(html`${text} ${url && html`<${ExternalLink} url=${url} />`}`))}`,
      }} />`;
}

function available(image) {
  if (isCurrent(image)) return html`<span class="good">up to date</span>`;
  return html`
    ${image.error && html`<${StatusBadge} word="unknown" />${detail(image.error)}`}
    ${newerKinds(image).map((kind) => html`<div><code>${image[kind]}</code> <span class="muted">${kind}</span></div>`)}
    ${image.movedTo && html`<div>The tag points to a newer image. <${ActionButton} action=${updateImages(stackOf(image))} /></div>`}`;
}
