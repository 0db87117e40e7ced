// YAML in the dialect of kubectl, which is that of go-yaml v2: nearly YAML 1.1. The library reads the syntax.

import { isAlias, isMap, isScalar, isSeq, Document, Scalar, visit, type Node, type YAMLMap } from "yaml";
import { integer, isFields, type Fields, type Json } from "./json";

/** What text without quotes stands for. Dates and `12:30` stay strings; `0644` is octal; `yes` and `on` are true. */
export function plainValue(text: string): Json {
  if (/^(|~|null|Null|NULL)$/.test(text)) return null;
  if (/^(y|Y|yes|Yes|YES|true|True|TRUE|on|On|ON)$/.test(text)) return true;
  if (/^(n|N|no|No|NO|false|False|FALSE|off|Off|OFF)$/.test(text)) return false;
  if (/^([-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$/.test(text)) return NaN;
  const bare = /^[-+\d]/.test(text) ? text.replaceAll("_", "") : text;
  const [, sign, digits] = /^([-+]?)(0x[\da-f]+|0b[01]+|0o?[0-7]+|0|[1-9]\d*)$/i.exec(bare) ?? [];
  if (digits !== undefined) {
    const whole = BigInt(digits.replace(/^0(?=\d)/, "0o")) * (sign === "-" ? -1n : 1n);
    if (whole >= -(2n ** 63n) && whole < 2n ** 64n) return integer(whole);
  }
  return /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i.test(bare) && Number.isFinite(Number(bare)) ? Number(bare) : text;
}

/** Something in a document that has no meaning as JSON. */
export class Unreadable extends Error {
  readonly offset: number;
  constructor(node: Node, message: string) {
    super(message);
    this.offset = node.range?.[0] ?? 0;
  }
}

/** Aliases of aliases multiply. No object that the API would take has so many values. */
const mostValues = 1_000_000;

/** The value of a document that was parsed with the schema "failsafe". It throws an Unreadable. */
export function valueOf(document: Document): Json {
  let values = 0;
  const targets = new Map<Node, Node | undefined>();
  const open = new Set<Node>();

  function read(node: unknown): Json {
    if (isScalar(node)) return scalar(node);
    if (isSeq(node)) return node.items.map(counted);
    if (isMap(node)) return fields(node);
    if (!isAlias(node)) return null;
    if (!targets.has(node)) targets.set(node, node.resolve(document));
    if (!targets.get(node)) {
      throw new Unreadable(node, `There is no anchor &${node.source} above this alias in its document`);
    }
    if (open.has(node)) throw new Unreadable(node, `The anchor &${node.source} contains itself`);
    if (values > mostValues) throw new Unreadable(node, "The aliases expand to too many values");
    open.add(node);
    const value = read(targets.get(node));
    open.delete(node);
    return value;
  }

  function counted(node: unknown): Json {
    values++;
    return read(node);
  }

  // As in kubectl, and unlike in the specification, a merge key replaces the keys above it.
  function fields(map: YAMLMap): Fields {
    return Object.fromEntries(map.items.flatMap(({ key, value }): [string, Json | undefined][] => {
      if (isScalar(key) && key.type === Scalar.PLAIN && key.value === "<<") {
        const merged = [counted(value)].flat(1).reverse();
        if (!merged.every(isFields)) throw new Unreadable(key, "The merge key << needs a map, or a list of maps");
        return merged.flatMap((one) => Object.entries(one));
      }
      const name = read(key);
      if (typeof name === "object") {
        throw new Unreadable(isScalar(key) ? key : map, "A key must be text; put it in quotes");
      }
      return [[String(name), counted(value)]];
    }));
  }

  return read(document.contents);
}

function scalar(node: Scalar): Json {
  if (node.value instanceof Uint8Array) return new TextDecoder().decode(node.value); // !!binary
  const text = node.source ?? "";
  const typed = node.tag ? /^tag:yaml.org,2002:(int|float|bool|null)$/.test(node.tag) : node.type === Scalar.PLAIN;
  const value = typed ? plainValue(text) : text;
  if (Number.isNaN(value)) throw new Unreadable(node, `${text} is no number that the API takes; put it in quotes`);
  return value;
}

/** YAML that kubectl, and `valueOf`, read as the same value. Keys are sorted, as kubectl prints them. */
export function toYaml(value: unknown): string {
  const document = new Document(value, { aliasDuplicateObjects: false, sortMapEntries: true, compat: "yaml-1.1" });
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value !== "string") return;
      const misread = plainValue(node.value) !== node.value || node.value === "<<";
      if (misread || /^\s*$|[\u0085\u2028\u2029\ufeff]/.test(node.value)) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return document.toString({
    lineWidth: 0, blockQuote: "literal", indentSeq: false, doubleQuotedMinMultiLineLength: Infinity,
  });
}
