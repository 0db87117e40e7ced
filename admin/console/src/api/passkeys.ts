// The browser's part of WebAuthn. A passkey's user handle is the user's name.

import { failureOf, read } from "./client";

/** Browsers have passkeys only for names, not for addresses. That they trust the certificate shows only when one tries. */
export const passkeysPossible = () => "PublicKeyCredential" in window && !/^[\d.]+$|^\[/.test(location.hostname);

const bytes = (text: string) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

const text = (buffer: ArrayBuffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/** Has the browser answer a new challenge of this peer's. */
async function prove(ask: (challenge: BufferSource) => Promise<Credential | null>) {
  const { challenge } = await read<{ challenge: string }>("/session/password", { token: null });
  const { id, type, response: given } = await ask(bytes(challenge)).catch((thrown: unknown) => {
    const needs = "A passkey needs a certificate that this browser trusts, and a screen lock or PIN.";
    throw new Error(`${failureOf(thrown).message} ${needs}`, { cause: thrown });
  }) as PublicKeyCredential;
  const response: Record<string, string> = {};
  for (const field of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]) {
    const value = Reflect.get(given, field) as ArrayBuffer | null | undefined;
    if (value) response[field] = text(value);
  }
  return { id, challenge, answer: { id, rawId: id, type, response } };
}

/** Makes a passkey, on a device that has none of those with the `known` IDs. */
export const makePasskey = (name: string, known: string[]) => prove((challenge) => navigator.credentials.create({
  publicKey: {
    challenge, rp: { name: "Rookery" }, user: { id: new TextEncoder().encode(name), name, displayName: name },
    pubKeyCredParams: [-7, -8, -257].map((alg) => ({ type: "public-key", alg })), // ES256, EdDSA, RS256
    authenticatorSelection: { residentKey: "required", userVerification: "required" },
    excludeCredentials: known.map((id) => ({ type: "public-key", id: bytes(id) })),
  },
}));

/** Lets the user choose a passkey, and returns what signs in with it. */
export async function showPasskey() {
  const passkey = await prove((challenge) => navigator.credentials.get({ publicKey: { challenge, userVerification: "required" } }));
  return { name: new TextDecoder().decode(bytes(passkey.answer.response.userHandle ?? "")), passkey };
}
