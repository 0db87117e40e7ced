// The console's entry point.

import "./ui/base.css";
import { render } from "preact";
import { followPeer } from "./api/heartbeat";
import { user } from "./api/session";
import { holder } from "./api/token";
import { Connection } from "./frame/connection";
import { Frame } from "./frame/frame";
import { SignIn } from "./pages/signin";
import { arrive, renewing } from "./pages/signin/arrival";
import { Loading } from "./ui/notes";

function Console() {
  if (holder.value === null || renewing.value) return <SignIn />;
  return user.value ? <Frame key={holder.value} /> : <main class="signin"><Connection /><Loading /></main>;
}

followPeer();
void arrive().finally(() => { render(<Console />, document.getElementById("page") ?? document.body); });
