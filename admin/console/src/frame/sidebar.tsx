// The navigation. On a narrow screen it is a drawer.

import { LogOut, X } from "lucide-preact";
import { useRights } from "../api/rights";
import { signOut, user } from "../api/session";
import { useProblems } from "../api/site";
import { Button } from "../ui/button";
import { Logo } from "../ui/logo";
import { namespace } from "./place";
import { navigation } from "./routes";

export function Sidebar({ current, open, close }: { current: string; open: boolean; close: () => void }) {
  const here = useRights(namespace.value), cluster = useRights("");
  const groups = navigation
    .map((group) => ({ ...group, entries: group.entries.filter((entry) => entry.offered?.(here, cluster) ?? true) }))
    .filter((group) => group.entries.length > 0);
  return (
    <>
      {open && <div class="scrim" onClick={close} />}
      <aside class="sidebar" data-open={open} aria-label="Navigation" onKeyDown={(event) => { if (event.key === "Escape") close(); }}>
        <div class="brand">
          <a href="#/"><Logo /> Rookery</a>
          <Button look="quiet" icon={X} label="Close the menu" class="drawer-button" onClick={close} />
        </div>
        <nav aria-label="Pages">
          {groups.map(({ title, entries }) => (
            <div key={title}>
              {title && <p class="nav-title">{title}</p>}
              {entries.map(({ route, label, icon: Icon }) => (
                <a key={route} href={`#/${route}`} aria-current={route === current ? "page" : undefined} onClick={close}>
                  <Icon size={17} aria-hidden /> {label} {route === "problems" && <ProblemCount />}
                </a>
              ))}
            </div>
          ))}
        </nav>
        <Account />
      </aside>
    </>
  );
}

function ProblemCount() {
  const problems = useProblems(namespace.value).value?.problems ?? [];
  if (problems.length === 0) return null;
  return <span class={`nav-count ${problems.some((p) => p.severity === "critical") ? "bad" : "warn"}`}>{problems.length}</span>;
}

function Account() {
  const name = user.value?.name ?? "";
  return (
    <div class="account">
      <div>
        <strong title={name}>{name.replace(/^(local|system:serviceaccount:[^:]+):/, "")}</strong>
        <span class="soft">on {user.value?.peer}</span>
      </div>
      <Button look="quiet" icon={LogOut} label="Sign out" onClick={signOut} />
    </div>
  );
}
