import { html } from "./vendor/preact.js";
import { age, condition } from "./model.js";

// Problems are what `rookery status` finds wrong, with what to do.
export function Problems({ world }) {
  return (world.status?.problems ?? []).map((p) => html`<div class="note bad" key=${p.id ?? p.what}>${p.what}<code>${p.do}</code></div>`);
}

export function Peers({ world }) {
  const { status } = world;
  const rows = status?.peers ?? world.nodes.all.map((n) => ({
    name: n.metadata.name, address: n.status.addresses?.find((a) => a.type === "InternalIP")?.address, joined: n.metadata.creationTimestamp,
    state: condition(n, "Ready")?.status === "True" ? "alive" : "not ready", role: "", version: "",
  }));
  const pods = (name) => world.pods.all.filter((p) => p.spec.nodeName === name).length;
  if (rows.length === 0) return html`<p class="soft">You may not see the peers.</p>`;
  return html`
    <div class="row apart"><h1>Peers</h1>${status && html`<span class=${status.quorum ? "good" : "bad"}>${status.quorum ? `Quorum; the leader is ${status.leader}` : "No quorum: nothing can be changed"}</span>`}</div>
    <p></p>
    <table>
      <thead><tr><th>Name</th><th>State</th><th>Address</th><th>Role</th><th>Pods</th><th>Version</th><th>Joined</th></tr></thead>
      <tbody>${rows.map((p) => html`<tr key=${p.name}>
        <td data-is="Name">${p.name}</td>
        <td data-is="State" class=${p.state === "alive" ? "good" : "bad"}>${p.state}</td>
        <td data-is="Address">${p.address}</td>
        <td data-is="Role">${p.witness ? "witness" : p.role}</td>
        <td data-is="Pods">${pods(p.name)}</td>
        <td data-is="Version">${p.version}</td>
        <td data-is="Joined">${age(p.joined)} ago</td>
      </tr>`)}</tbody>
    </table>
    ${status?.problems?.length === 0 || (status && !status.problems) ? html`<p class="good">Nothing is wrong.</p>` : null}`;
}
