// What the address can bring: a link of `rookery console`, the answer of the OIDC issuer, or the sign-in at another peer.

import { signal } from "@preact/signals";
import { failureOf, read } from "../../api/client";
import { followSession, notice, signIn } from "../../api/session";
import { token } from "../../api/token";
import { handoverParameter, openersToken } from "../../frame/handover";
import { choose } from "../../frame/place";

/** Whether the sign-in page is shown although somebody is signed in, who wants a new session. */
export const renewing = signal(false);

const linkIn = (hash: string) => /^#link=(.+)$/.exec(hash)?.[1];

/** Where the page was before it went to the issuer. */
const placeKey = "rookery-place";

/** Where earlier versions kept the token, in the sessionStorage. */
const formerKey = "rookery-token";

/** Takes up the stored session or begins the one that the address brings, and takes that out of the address. */
export async function arrive(): Promise<void> {
  followSession();
  addEventListener("hashchange", onPastedLink, { capture: true });
  const link = linkIn(location.hash), query = new URLSearchParams(location.search);
  const former = sessionStorage.getItem(formerKey);
  sessionStorage.removeItem(formerKey);
  if (link) {
    show("");
    await byLink(link);
  } else if (query.has("state")) {
    show(sessionStorage.getItem(placeKey) ?? "");
    await attempt("You are not signed in", () => byIssuer(query));
  } else if (query.has(handoverParameter)) {
    show(location.hash);
    choose(query.get(handoverParameter) ?? "");
    const handed = await openersToken();
    if (handed) await attempt("This peer does not accept your session", () => signIn(handed));
  } else if (query.has("sign-in")) {
    show("");
    renew();
  } else if (former && token.peek() === null) {
    await attempt("Your session has ended", () => signIn(former));
  }
}

/** Shows the sign-in page until there is another session, from whichever tab. */
function renew() {
  const old = token.peek();
  renewing.value = true;
  token.subscribe((now) => { if (now !== old) renewing.value = false; });
}

/** Replaces the address by a hash route. */
function show(route: string) {
  history.replaceState(null, "", location.pathname + route);
  dispatchEvent(new HashChangeEvent("hashchange", { oldURL: location.href, newURL: location.href }));
}

/** A link that is opened in a tab of the console does not load the page anew. The user stays where they are. */
function onPastedLink(event: HashChangeEvent) {
  const link = linkIn(location.hash);
  if (!link) return;
  event.stopImmediatePropagation();
  history.replaceState(null, "", event.oldURL);
  void byLink(link);
}

const byLink = (link: string) => attempt("This link is not accepted", () => signIn(link),
  "A link works once, within ten minutes. Run rookery console for another.");

/** Says why a sign-in has failed. A session that was there before goes on. */
async function attempt(title: string, begin: () => Promise<void>, unauthorized?: string) {
  try {
    await begin();
  } catch (thrown) {
    const { code, message } = failureOf(thrown);
    const why = code === 401 && unauthorized ? unauthorized : message;
    const before = token.peek() !== null;
    notice.value = { tone: before ? "warn" : "bad", title, text: before ? `${why}\nYour earlier session goes on.` : why };
  }
}

async function byIssuer(answer: URLSearchParams) {
  const begun = await read<{ token: string; warning?: string }>("/session/oidc/answer", {
    method: "POST", token: null, body: Object.fromEntries(answer),
  });
  await signIn(begun.token);
  if (begun.warning) notice.value = { tone: "warn", title: "You are in no group", text: begun.warning };
}

/** Goes to the OIDC issuer, which sends the browser back with its answer. */
export async function leaveForIssuer(): Promise<void> {
  const { url } = await read<{ url: string }>("/session/oidc", { method: "POST", token: null });
  sessionStorage.setItem(placeKey, location.hash);
  location.assign(url);
}
