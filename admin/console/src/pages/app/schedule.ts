import cronstrue from "cronstrue";

/** A cron schedule in words; undefined if it cannot be put so. The API decides whether it is valid. */
export function inWords(schedule: string): string | undefined {
  const text = schedule.trim();
  if (!text.startsWith("@") && text.split(/\s+/).length !== 5) return undefined; // Kubernetes has no seconds or years
  if (text.startsWith("@every ")) return text.replace("@e", "E");
  try {
    return cronstrue.toString(text, { use24HourTimeFormat: true });
  } catch {
    return undefined;
  }
}
