// What a failover has set aside, on a phone.
import type { Page } from "@playwright/test";
import { accessible, api, expect, noRetry, rookery, test } from "./fixtures";

test.use({ viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true });
test.describe.configure({ timeout: 600_000 });
test.beforeEach(noRetry);

const patient = { timeout: 150_000 };

// An hour passes between two copies, so what is written after the first one is on h3 alone.
const hourly = `---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: hourly}, provisioner: volumes.rookery.io,
  volumeBindingMode: WaitForFirstConsumer, parameters: {kind: replicated, every: 1h, synchronous: "false"}}
`;

const claim = (name: string) => `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ${name}},
  spec: {storageClassName: hourly, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
`;

const notes = `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: notes}
spec:
  selector: {matchLabels: {app: notes}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: notes}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference:
        {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [h3]}]}}]}}
      containers: [{name: notes, image: "localhost/busybox:1", command: [sleep, infinity],
        volumeMounts: [{name: data, mountPath: /data}, {name: media, mountPath: /media}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: media, persistentVolumeClaim: {claimName: media}}]
`;

const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).last().tap(patient);

test("takes a lost file back, and drops the rest, in three taps each", { tag: ["@fault", "@soak"] }, async ({
  admin, namespace, apply, lab,
}) => {
  const inPod = (script: string) =>
    rookery(["-n", namespace, "exec", "deployment/notes", "--request-timeout=10s", "--", "sh", "-c", script]);
  const volumes = async () => (await api<{ claim: string; peer: string; copies?: { at?: string }[] }[]>("GET", "/rookery/v1/volumes"))
    .filter((v) => v.claim.startsWith(`${namespace}/`));
  await apply(hourly + claim("data") + claim("media") + notes);
  await expect(() => inPod("true")).toPass(patient);
  await expect.poll(async () => (await volumes()).map((v) => v.copies?.[0]?.at && v.peer), patient).toEqual(["h3", "h3"]);
  await inPod("echo lost >'/data/<b>note'; echo lost >/media/photo; sync");
  await lab("crash", "h3");
  await expect(() => inPod("echo now >/media/photo")).toPass(patient);
  await lab("start", "h3");

  const showFiles = async () => {
    await admin.goto("#/problems");
    await admin.getByRole("listitem").filter({ hasText: namespace }).getByRole("link", { name: "Show the files" }).tap(patient);
    await expect(admin.getByRole("region", { name: "Older in the kept data: media" })).toContainText("photo", patient);
  };
  await showFiles();
  await accessible(admin);
  await admin.screenshot({ path: test.info().outputPath("kept.png"), fullPage: true });
  await press(admin, "Take back <b>note");
  await press(admin, "Restore");
  await expect(admin.getByRole("region", { name: /^Only in the kept data/ })).toBeHidden(patient);
  expect(await inPod("cat '/data/<b>note' /media/photo")).toBe("lost\nnow\n");

  await showFiles();
  await press(admin, "Discard all");
  await expect(admin.getByRole("dialog")).toContainText("Older in the kept data: 1.");
  await press(admin, "Discard");
  await expect(admin.getByText("This data is not kept")).toBeVisible(patient);
  expect(await rookery(`volumes kept -n ${namespace}`)).toContain("No data");
  await rookery("delete storageclass hourly");
});
