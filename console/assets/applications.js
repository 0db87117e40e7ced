import { html, useState } from "./vendor/preact.js";
import { applications } from "./model.js";
import { Address, link, list } from "./parts.js";

export function Applications({ world }) {
  const [find, setFind] = useState("");
  const all = applications(world);
  const shown = all.filter((a) => `${a.id} ${a.images.join(" ")}`.toLowerCase().includes(find.toLowerCase()));
  if (all.length === 0) return html`<p class="note">Nothing runs here yet. <a href="#/apply">Apply a manifest</a>, or type <code>rookery apply -f app.yaml</code></p>`;
  return html`
    <div class="row apart"><h1>Applications</h1><input type="search" placeholder="Find" aria-label="Find" value=${find} onInput=${(e) => setFind(e.target.value)} /></div>
    <p></p>
    <table>
      <thead><tr><th>Name</th><th>Namespace</th><th>Ready</th><th>Image</th><th>Address</th></tr></thead>
      <tbody>${shown.map((a) => html`<tr key=${a.id}>
        <td data-is="Name"><span><a href=${link("app", a.namespace, a.kind, a.name)}>${a.name}</a> <span class="soft">${a.kind}</span></span></td>
        <td data-is="Namespace">${a.namespace}</td>
        <td data-is="Ready"><${Ready} app=${a} /></td>
        <td data-is="Image"><span>${list(a.images.map((image) => image.split("@")[0]))}</span></td>
        <td data-is="Address"><span>${list(a.addresses.slice(0, 3).map((at) => html`<${Address} at=${at} />`))}</span></td>
      </tr>`)}</tbody>
    </table>`;
}

// hasCompleted: its containers have ended with 0, and their restart option leaves them so.
const hasCompleted = ({ status }) => status.conditions?.some((c) => c.reason === "Exited") &&
  status.containerStatuses?.every((c) => c.state.terminated?.exitCode === 0);

export function Ready({ app }) {
  if (app.update) return html`<span class="busy">updating, ${app.update.mark.weight}%</span>`;
  if (app.ready < app.want && app.pods.length >= app.want && app.pods.every(hasCompleted)) return html`<span class="soft">ended</span>`;
  return html`<span class=${app.ready >= app.want ? "good" : "busy"}>${app.ready} of ${app.want}</span>`;
}
