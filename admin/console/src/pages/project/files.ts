// The files of a Compose project, as the Secret compose-files and the routes for Compose have them.

import type { Secret } from "../../api/kinds";

export interface ProjectFile {
  name: string;
  text: string;
  executable?: boolean;
}

export interface Files {
  files: ProjectFile[];
  /** The Compose files among them, in order. Without any, those that Docker Compose would find. */
  compose?: string[];
  profiles?: string[];
}

export interface StoredFiles {
  files: Files;
  version: string;
  /** While an `up` writes its objects it is empty, and after one has failed it says why. */
  unfinished?: string;
}

/** The Secret with the files. */
export const secretName = "compose-files";

export const noFiles: Files = { files: [{ name: "compose.yaml", text: "" }, { name: ".env", text: "" }] };

const decoded = (base64: string) => new TextDecoder().decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));

/** What a Secret has stored; undefined if there is none. If it was spoiled by hand, it has no files. */
export function storedIn(secret: Secret | null | undefined): StoredFiles | undefined {
  if (secret?.type !== "compose.rookery.io/files") return undefined;
  const { "files.json": json = "", version = "", unfinished } = secret.data ?? {};
  return { files: parsed(decoded(json)) ?? noFiles, version: decoded(version), unfinished: unfinished && decoded(unfinished) };
}

function parsed(json: string): Files | undefined {
  try {
    const files = JSON.parse(json) as Files;
    return files.files.length > 0 && files.files.every((f) => typeof f.name === "string" && typeof f.text === "string") ? files : undefined;
  } catch {
    return undefined;
  }
}

const defaultName = /^(docker-)?compose\.ya?ml$/;

/** The file that the project begins with. It cannot be removed. */
export const mainOf = ({ files, compose }: Files) =>
  files.find((f) => (compose?.[0] ? f.name === compose[0] : defaultName.test(f.name))) ?? files[0];

/** Whether a file is one that people keep passwords in. Only Compose files are shown without being asked for. */
export const isPrivate = (files: Files, name: string) => name !== mainOf(files)?.name && !files.compose?.includes(name);

/** Adds files, or replaces the texts of those with their names. The first that looks like a Compose file replaces the main one. */
export function withFiles(was: Files, added: ProjectFile[]): Files {
  const main = mainOf(was);
  const fits = ({ name, text }: ProjectFile) => defaultName.test(name)
    || (/\.ya?ml$/.test(name) && !name.includes("override") && /^services:/m.test(text) && !was.files.some((f) => f.name === name));
  const next = added.find((f) => defaultName.test(f.name)) ?? (main?.text.trim() === "" ? added.find(fits) : undefined);
  const files = new Map(was.files.map((file) => [file.name, file]));
  for (const file of added) {
    const name = file === next && main ? main.name : file.name;
    files.set(name, { ...files.get(name), name, text: file.text });
  }
  return { ...was, files: [...files.values()] };
}

export const withoutFile = (was: Files, name: string): Files =>
  ({ ...was, files: was.files.filter((f) => f.name !== name), compose: was.compose?.filter((other) => other !== name) });

/** Makes the edit from `from` to `mine` in their files: they keep each file that it has not touched. */
export function rebased(from: Files, mine: Files, theirs: Files): Files {
  const of = ({ files }: Files, name: string) => files.find((f) => f.name === name);
  const names = new Set([...mine.files, ...theirs.files].map((f) => f.name));
  const files = [...names].flatMap((name) => of(of(mine, name)?.text === of(from, name)?.text ? theirs : mine, name) ?? []);
  const { compose } = String(mine.compose) === String(from.compose) && mainOf(mine)?.name === mainOf(theirs)?.name ? theirs : mine;
  return { ...theirs, files, compose };
}

/** Gives a file another path. */
export const withRenamed = (was: Files, from: string, to: string): Files => ({
  ...was, files: was.files.filter((f) => f.name !== to).map((f) => (f.name === from ? { ...f, name: to } : f)),
  compose: was.compose?.map((name) => (name === from ? to : name)),
});

/** The files that no other one names, by their path or by a directory that they are in. */
export function unused(all: Files): string[] {
  const { files, compose } = toSend(all);
  const paths = (text: string) =>
    (text.replace(/\$\{?PWD\}?/g, ".").match(/[\w./@+-]+/g) ?? []).map((path) => path.replace(/^\.\/(?=.)|\/$/g, ""));
  const named = (name: string) => files.some((other) => other.name !== name && /\.ya?ml$/.test(other.name) &&
    paths(other.text).some((path) => path === name || name.startsWith(`${path}/`) || path === "."));
  return files.map((f) => f.name).filter((name) =>
    name !== ".env" && name !== mainOf(all)?.name && !compose?.includes(name) && !name.includes("compose.override.") && !named(name));
}

/** What is sent and stored. An empty .env is only a place to type, and an override counts also if the files are named. */
export function toSend({ files, compose, ...rest }: Files): Files {
  const overrides = files.map((f) => f.name).filter((name) => /^(docker-)?compose\.override\.ya?ml$/.test(name));
  return {
    files: files.filter((f) => f.name !== ".env" || f.text !== ""),
    compose: compose && [...new Set([...compose, ...overrides])], ...rest,
  };
}

/** What is edited: the main file first, and always a .env. */
export function toEdit(stored: Files): Files {
  const main = mainOf(stored), env = stored.files.some((f) => f.name === ".env") ? [] : [{ name: ".env", text: "" }];
  return { ...stored, files: [...stored.files.filter((f) => f === main), ...stored.files.filter((f) => f !== main), ...env] };
}

export const same = (a: Files, b: Files) => JSON.stringify(toSend(toEdit(a))) === JSON.stringify(toSend(toEdit(b)));

/** What is wrong with the name of a further file. */
export function fileNameError(files: Files, name: string): string | false {
  if (files.files.some((f) => f.name === name && (name !== ".env" || f.text !== ""))) return "The project has this file.";
  return name.split("/").some((part) => ["", ".", ".."].includes(part)) && "Write it as nginx.conf or conf/site.conf.";
}

/** The key `name` of the main file, if it is plain. */
export const declaredName = (files: Files) => /^name:\s*["']?([\w-]+)["']?\s*(#.*)?$/m.exec(mainOf(files)?.text ?? "")?.[1];
