// Writes the ConfigMap and the Secret of alerts. The order is such that the settings never name a key that is missing,
// and each write fails if somebody else was faster.

import { failureOf, merge, post, read, remove } from "../../api/client";
import * as kinds from "../../api/kinds";
import { secretKeys, withoutReceiver, withReceiver, type Draft } from "./settings";

export const namespace = "kube-system", name = "rookery-alerts";
const key = "alerts.yaml";

const stored = <T extends kinds.Stored>(kind: kinds.Kind<T>) =>
  read<T>(kinds.pathOf(kind, namespace, name)).catch((thrown: unknown) => {
    if (failureOf(thrown).code !== 404) throw thrown;
    return undefined;
  });

/** Creates the object, or changes the one that was read. */
function write(kind: kinds.Kind, was: kinds.Stored | undefined, fields: object, query = "") {
  return was
    ? merge(kinds.pathOf(kind, namespace, name) + query,
      { metadata: { resourceVersion: was.metadata.resourceVersion }, ...fields })
    : post(kinds.pathOf(kind, namespace) + query, { metadata: { name }, ...fields });
}

function textOf(settings: kinds.ConfigMap | undefined): string {
  if (settings?.binaryData) throw new Error(`The ConfigMap ${name} is not in UTF-8. Create it anew from a file that is.`);
  return settings?.data?.[key] ?? "";
}

export async function saveReceiver(draft: Draft): Promise<void> {
  const [settings, secret] = await Promise.all([stored(kinds.configMaps), stored(kinds.secrets)]);
  const { text, secrets } = withReceiver(textOf(settings), draft, Object.keys(secret?.data ?? {}));
  const fields = { data: { [key]: text } };
  await write(kinds.configMaps, settings, fields, "?dryRun=All");
  if (Object.keys(secrets).length > 0) await write(kinds.secrets, secret, { stringData: secrets });
  await write(kinds.configMaps, settings, fields);
  await dropUnused(await stored(kinds.secrets), textOf(settings), text);
}

/** Removes a receiver, or the heartbeat, and then the credentials that only it has used. */
export async function removeReceiver(receiver: string | undefined): Promise<void> {
  const [settings, secret] = await Promise.all([stored(kinds.configMaps), stored(kinds.secrets)]);
  const before = textOf(settings), text = withoutReceiver(before, receiver);
  const preconditions = { resourceVersion: settings?.metadata.resourceVersion };
  if (text === null) await remove(kinds.pathOf(kinds.configMaps, namespace, name), { preconditions });
  else await write(kinds.configMaps, settings, { data: { [key]: text } });
  await dropUnused(secret, before, text ?? "");
}

async function dropUnused(secret: kinds.Stored | undefined, before: string, after: string) {
  const needed = secretKeys(after), unused = secretKeys(before).filter((k) => !needed.includes(k));
  if (secret && unused.length > 0) {
    await write(kinds.secrets, secret, { data: Object.fromEntries(unused.map((k) => [k, null])) });
  }
}
