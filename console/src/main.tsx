// The console's entry point.

import "./ui/base.css";
import { render } from "preact";
import { resume, user } from "./api/session";
import { token } from "./api/token";
import { Frame } from "./frame/frame";
import { SignIn } from "./pages/signin";
import { Loading } from "./ui/notes";

function Console() {
  if (token.value === null) return <SignIn />;
  return user.value ? <Frame key={token.value} /> : <main><Loading /></main>;
}

void resume().finally(() => { render(<Console />, document.getElementById("page") ?? document.body); });
