import { failureOf } from "../api/client";
import { readEnv } from "../model/variables";
import { toast } from "./toast";

export const pasteHint = "Or paste the lines of a .env file into a name.";

/** The onPaste of a field for a variable's name. `take` gets what is pasted as NAME=value, one or many. */
export const pastingEnv = (take: (variables: ReturnType<typeof readEnv>) => void) => (event: ClipboardEvent) => {
  const text = event.clipboardData?.getData("text") ?? "";
  if (!text.includes("=")) return;
  event.preventDefault();
  try {
    take(readEnv(text));
  } catch (thrown) {
    toast(failureOf(thrown).message, "bad");
  }
};
