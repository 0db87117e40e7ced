// Starts a run of a CronJob by hand.

import { post, read } from "../../api/client";
import * as kinds from "../../api/kinds";
import { jobState } from "../../model/applications";
import { confirmThen } from "../../ui/confirm";
import { toast } from "../../ui/toast";
import { ownedBy } from "./family";

/** As `kubectl create job --from=cronjob/NAME`. It asks first if runs must not overlap and one is under way. */
export async function runNow(namespace: string, name: string, started?: (job: string) => void): Promise<void> {
  const cronJob = await read<kinds.CronJob>(kinds.pathOf(kinds.cronJobs, namespace, name));
  const run = async () => {
    const job = await post<kinds.Job>(kinds.pathOf(kinds.jobs, namespace), jobOf(cronJob));
    toast(`Started ${job.metadata.name}`);
    started?.(job.metadata.name);
  };
  const active = cronJob.spec?.concurrencyPolicy === "Allow" ? undefined : await activeRun(cronJob);
  if (!active) return run();
  confirmThen({
    title: `Run ${name} twice at once?`, action: "Run anyway", danger: true, run,
    body: `${active} is still running, and the concurrency policy of this CronJob says that its runs must not overlap.`,
  });
}

/** The CronJob's status lacks the runs that were started by hand. */
async function activeRun(cronJob: kinds.CronJob): Promise<string | undefined> {
  const { items } = await read<{ items: kinds.Job[] | null }>(kinds.pathOf(kinds.jobs, cronJob.metadata.namespace));
  return items?.find((job) => ownedBy(job, cronJob) && jobState(job).tone === "busy")?.metadata.name;
}

function jobOf({ metadata: { name, uid }, spec }: kinds.CronJob) {
  const { labels, annotations } = spec?.jobTemplate.metadata ?? {};
  return {
    apiVersion: "batch/v1", kind: "Job", spec: spec?.jobTemplate.spec,
    metadata: {
      generateName: `${name}-manual-`, labels,
      annotations: { "cronjob.kubernetes.io/instantiate": "manual", ...annotations },
      ownerReferences: [{ apiVersion: "batch/v1", kind: "CronJob", name, uid, controller: true }],
    },
  };
}
