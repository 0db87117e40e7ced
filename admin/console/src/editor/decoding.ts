// Says what the API's decoder refuses in the words of YAML, and not in those of Go.

import { at, isFields, textAt, type Json } from "./json";

/** The message of the API about an object that was sent; any that is not the decoder's stays as it is. */
export function explained(message: string, object: Json): string {
  const strict = /strict decoding error: (unknown field .*)/s.exec(message)?.[1];
  if (strict) return `It has an ${strict}. Check the spelling and the indentation.`;
  const [, found = "", path = "", type = ""] = /cannot unmarshal (\w+) into Go struct field \w*\.(\S+) of type (\S+)/.exec(message) ?? [];
  const places = path ? placesOf(object, path.split("."), found, "") : [];
  return places.length > 0 ? `${places.join(", ")} must be ${wanted(type, found)}.` : message;
}

function wanted(type: string, found: string): string {
  if (type === "string") return found === "number" || found === "bool" ? "text: put it in quotes" : "text";
  if (type === "bool") return "true or false, without quotes";
  if (/^u?int\d*$/.test(type)) return "a whole number, without quotes";
  if (type === "[]uint8") return "text in base64";
  return type.startsWith("[]") ? "a list, with a - before each item" : "a map of keys and values";
}

/** As Go's decoder calls it. */
function typeOf(value: Json | undefined): string {
  if (Array.isArray(value)) return "array";
  return { boolean: "bool", bigint: "number" }[typeof value as string] ?? (value === null ? "null" : typeof value);
}

/** The paths of the values of a type at the decoder's path, which leaves out the items of lists and the keys of maps. */
function placesOf(value: Json | undefined, [key, ...rest]: string[], found: string, path: string): string[] {
  if (key === undefined && typeOf(value) === found) return [path];
  if (Array.isArray(value)) {
    const keys = key === undefined ? [] : [key, ...rest];
    return value.flatMap((item, i) => placesOf(item, keys, found, `${path}[${textAt(item, "name") || i}]`));
  }
  if (key !== undefined) return placesOf(at(value, key), rest, found, path ? `${path}.${key}` : key);
  return Object.entries(isFields(value) ? value : {}).flatMap(([name, one]) => (typeOf(one) === found ? `${path}.${name}` : []));
}
