// What is around every page: the navigation, the bar at the top, and what went wrong with the page itself.

import { KeyRound, Menu as MenuIcon } from "lucide-preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { failureOf } from "../api/client";
import { user } from "../api/session";
import { Button, ButtonLink } from "../ui/button";
import { Confirmations } from "../ui/confirm";
import { Empty, Note } from "../ui/notes";
import { Toasts } from "../ui/toast";
import { Connection } from "./connection";
import { NamespaceList, useNamespaceChoice } from "./namespaces";
import { place } from "./place";
import { routes } from "./routes";
import { Search } from "./search";
import { Sidebar } from "./sidebar";
import "./frame.css";

export function Frame() {
  const [first = "", ...parts] = place.value.parts;
  const route = routes.get(first);
  const key = [first, ...parts.slice(0, route?.depth ?? 0)].join("/");
  const [drawer, setDrawer] = useState(false);
  const chosen = useNamespaceChoice();
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    setDrawer(false);
    scrollTo(0, 0);
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
  }, [key]);
  return (
    <div class="frame">
      <button class="skip" onClick={() => main.current?.focus()}>Skip to the page</button>
      <Sidebar current={route?.under ?? first} open={drawer} close={() => { setDrawer(false); }} />
      <div class="frame-column">
        <header class="topbar">
          <Button look="quiet" icon={MenuIcon} label="Menu" class="drawer-button" onClick={() => { setDrawer(true); }} />
          <NamespaceList />
          <Search />
        </header>
        <main ref={main} tabIndex={-1}>
          <Connection />
          {first === "" && user.value?.noUsers && <NoUsers />}
          {chosen ? <Page key={key} first={first} parts={parts} /> : user.value?.namespaces.length === 0 && <NoNamespace />}
        </main>
      </div>
      <Confirmations />
      <Toasts />
    </div>
  );
}

function Page({ first, parts }: { first: string; parts: string[] }) {
  const [thrown] = useErrorBoundary((error) => { reportError(error); }) as [unknown, unknown];
  const route = routes.get(first);
  if (thrown) {
    const reload = <Button onClick={() => { location.reload(); }}>Reload</Button>;
    return <Note tone="bad" title="The console cannot show this page" action={reload}>{failureOf(thrown).message}</Note>;
  }
  if (!route) return <Empty title="There is no such page" action={<ButtonLink href="#/">Overview</ButtonLink>} />;
  return <route.page parts={parts} />;
}

function NoUsers() {
  const add = async () => { (await import("../pages/users/dialogs")).addUser(true); };
  return (
    <Note tone="busy" icon={KeyRound} title="Next time, sign in with a password" action={<Button onClick={add}>Add your user</Button>} />
  );
}

function NoNamespace() {
  return (
    <Empty title="You have no rights in any namespace">
      An administrator can grant you a role: on the page Users, or with a RoleBinding.
    </Empty>
  );
}
