import { html, useEffect, useState } from "./vendor/preact.js";
import { read } from "./api.js";
import { before, promote, removePod, restart, scale, takeBack, undo } from "./actions.js";
import { age, applications, condition, restarts } from "./model.js";
import { Address, Do, State, link, list } from "./parts.js";
import { Ready } from "./applications.js";

export function Application({ world, id }) {
  const app = applications(world).find((a) => a.id === id);
  if (!app) return html`<p>There is no ${id} (any more). <a href="#/">Applications</a></p>`;
  const failed = condition(app.object, "Progressing")?.status === "False" && condition(app.object, "Progressing").message;
  return html`
    <p><a href="#/">Applications</a></p>
    <div class="row apart"><h1>${app.name} <span class="soft">${app.kind} in ${app.namespace}</span></h1><${Ready} app=${app} /></div>
    ${failed && html`<p class="note bad">${failed}</p>`}
    ${app.update && html`<${Update} update=${app.update} />`}
    <p></p>
    <${Actions} app=${app} world=${world} />
    <h2>Pods</h2><${Pods} pods=${app.pods} />
    ${app.addresses.length > 0 && html`<h2>Addresses</h2>${list(app.addresses.map((at) => html`<${Address} at=${at} />`))}`}
    ${app.claims.length > 0 && html`<h2>Volumes</h2>${list(app.claims.map((c) => html`${c.metadata.name}, ${claimSize(c)}, ${c.spec.storageClassName}: <span class=${c.status.phase === "Bound" ? "good" : "busy"}>${c.status.phase}</span>`))}`}
    <${Events} app=${app} />`;
}

function Update({ update }) {
  const { weight } = update.mark;
  return html`<div class="note busy"><strong>A new version gets ${weight}% of the new connections</strong>
    <div class="bar" role="meter" aria-valuenow=${weight} aria-valuemin="0" aria-valuemax="100" aria-label="Share of the new version"><div style=${{ width: weight + "%" }}></div></div>
    <p>${update.text}</p>
    <div class="row"><${Do} kind="main" what=${() => promote(update)}>Promote<//><${Do} kind="danger" what=${() => takeBack(update)}>Take it back<//></div></div>`;
}

function Actions({ app, world }) {
  const scales = ["Deployment", "StatefulSet"].includes(app.kind);
  const restarts = scales || app.kind === "DaemonSet";
  const last = app.kind === "Deployment" && !app.update && before(app, world.sets.all);
  if (!restarts) return null;
  return html`<div class="row">
    ${scales && html`<${Scale} app=${app} />`}
    <${Do} ask="Restart all pods?" what=${() => restart(app)}>Restart<//>
    ${last && html`<${Do} ask="Go back to the version before?" what=${() => undo(app, last)}>Undo<//>`}
  </div>`;
}

function Scale({ app }) {
  const [to, setTo] = useState(app.want);
  useEffect(() => setTo(app.want), [app.want]);
  return html`<label>Pods <input type="number" min="0" max="10000" style=${{ width: "5.5rem" }} value=${to} onInput=${(e) => setTo(e.target.valueAsNumber)} /></label>
    ${to !== app.want && to >= 0 && html`<${Do} kind="main" what=${() => scale(app, to)}>Scale to ${to}<//>`}`;
}

function Pods({ pods }) {
  if (pods.length === 0) return html`<p class="soft">None.</p>`;
  return html`<table>
    <thead><tr><th>Name</th><th>State</th><th>Peer</th><th>Restarts</th><th>Age</th><th></th></tr></thead>
    <tbody>${pods.map((p) => html`<tr key=${p.metadata.uid}>
      <td data-is="Name">${p.metadata.name}</td>
      <td data-is="State"><${State} pod=${p} /></td>
      <td data-is="Peer">${p.spec.nodeName}</td>
      <td data-is="Restarts">${restarts(p)}</td>
      <td data-is="Age">${age(p.metadata.creationTimestamp)}</td>
      <td class="act"><a href=${link("logs", p.metadata.namespace, p.metadata.name)}>Logs</a> <a href=${link("shell", p.metadata.namespace, p.metadata.name)}>Shell</a> <${Do} ask="Delete it?" what=${() => removePod(p)}>Delete<//></td>
    </tr>`)}</tbody>
  </table>`;
}

// Events are those of the application and its pods, the newest first. They are read again when a pod changes.
function Events({ app }) {
  const [events, setEvents] = useState([]);
  const names = new Set([app.name, ...app.pods.map((p) => p.metadata.name)]);
  const seen = app.pods.map((p) => p.metadata.resourceVersion).join();
  useEffect(() => {
    read(`/api/v1/namespaces/${app.namespace}/events`).then((l) => setEvents(l.items), () => setEvents([]));
  }, [seen]);
  const at = (e) => e.lastTimestamp ?? e.eventTime ?? e.metadata.creationTimestamp;
  const own = events.filter((e) => names.has(e.involvedObject.name)).sort((a, b) => at(b).localeCompare(at(a))).slice(0, 15);
  if (own.length === 0) return null;
  return html`<h2>What has happened</h2><table><tbody>${own.map((e) => html`<tr key=${e.metadata.uid}>
    <td data-is="Ago">${age(at(e))}</td><td data-is="What" class=${e.type === "Warning" ? "bad" : ""}>${e.reason}</td><td>${e.message}</td></tr>`)}</tbody></table>`;
}

// The request of a claim without a size limit is only nominal.
function claimSize(claim) {
  if (claim.metadata.annotations?.["rookery.io/size-limit"] === "none") return "no size limit";
  return claim.status.capacity?.storage ?? claim.spec.resources.requests.storage;
}
