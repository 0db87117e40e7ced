package delivery

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The versions of an application. Each but the first changes the file that the first has written.
const (
	firstVersion    = `test -f /data/state || echo precious >/data/state; trap 'exit 0' TERM; sleep 9999 & wait`
	migratedVersion = `echo migrated >/data/state; trap 'exit 0' TERM; sleep 9999 & wait`
	ruinousVersion  = `echo ruined >/data/state; sleep 1; exit 1`
)

// application is a workload "app" with a replicated claim and Reloader's annotation, in a namespace of its own.
type application struct {
	t               *testing.T
	namespace, kind string
}

func newApplication(t *testing.T, namespace, kind, annotations string) application {
	t.Helper()
	a := inNamespace(t, namespace, kind)
	particular := "strategy: {type: Recreate}"
	if kind == "StatefulSet" {
		particular = "serviceName: app"
	}
	cluster.Apply(t, "h1", fmt.Sprintf(`
{apiVersion: v1, kind: Namespace, metadata: {name: %[1]s}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: %[1]s}, data: {COLOR: red}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: %[1]s}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: %[2]s
metadata: {name: app, namespace: %[1]s, annotations: {reloader.stakater.com/auto: "true", %[3]s}}
spec:
  %[4]s
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: app
        image: localhost/busybox:1
        command: [sh, -c, %[5]q]
        envFrom: [{configMapRef: {name: settings}}]
        volumeMounts: [{name: data, mountPath: /data}]
`, namespace, kind, annotations, particular, firstVersion))
	a.has("precious")
	return a
}

func inNamespace(t *testing.T, namespace, kind string) application {
	a := application{t, namespace, kind}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
		defer cancel()
		if t.Failed() {
			out, err := cluster.Run(ctx, "h1", "sh", "-c", a.line("get checkpoints -o yaml")+"; "+a.line("get all,events -o wide"))
			t.Log(out, err)
		}
		if _, err := cluster.Run(ctx, "h1", "rookery", "delete", "--wait=false", "namespace", namespace); err != nil {
			t.Error(err)
		}
	})
	return a
}

func (a application) line(args string) string { return "rookery -n " + a.namespace + " " + args }

func (a application) run(args ...string) string {
	a.t.Helper()
	return cluster.Must(a.t, "h1", append([]string{"rookery", "-n", a.namespace}, args...)...)
}

func (a application) shows(line string, want ...string) {
	a.t.Helper()
	labtest.Shows(a.t, cluster.Lab, labtest.Patience, "h1", line, want...)
}

// has waits until a pod runs that finds this in its file.
func (a application) has(state string) {
	a.t.Helper()
	defer labtest.NoRetry(a.t)
	a.shows(a.line("exec "+strings.ToLower(a.kind)+"/app --pod-running-timeout 2s -- cat /data/state"), state)
}

func (a application) update(script string) {
	a.t.Helper()
	a.run("patch", a.kind, "app", "-p",
		fmt.Sprintf(`{"spec":{"template":{"spec":{"containers":[{"name":"app","command":["sh","-c",%q]}]}}}}`, script))
}

func TestUndoWithData(t *testing.T) {
	t.Parallel()
	a := newApplication(t, "undo-by-hand", "Deployment", "")
	contains(t, cluster.Refused(t, "h1", "rookery", "-n", a.namespace, "rollout", "undo", "--with-data", "app"), "has no Checkpoint")
	a.update(migratedVersion)
	a.has("migrated")

	asked := cluster.Refused(t, "h1", "sh", "-c", "echo no | "+a.line("rollout undo --with-data app"))
	contains(t, asked, "deployment/app goes back to revision 1", "claim data loses", "nothing was changed")
	a.has("migrated")

	contains(t, a.run("rollout", "undo", "--with-data", "--yes", "app"), "is back at revision 1", "is kept as")
	a.has("precious")
	contains(t, a.run("get", "deployment", "app", "-o", "jsonpath={..command}"), "precious")
	contains(t, cluster.Refused(t, "h1", "rookery", "-n", a.namespace, "rollout", "undo", "--with-data", "app"), "already")

	a.run("patch", "configmap", "settings", "-p", `{"data":{"COLOR":"green"}}`)
	a.shows(a.line("exec deployment/app --pod-running-timeout 2s -- env"), "COLOR=green")
	a.shows(a.line("get checkpoints"), "Released", "Taken")
}

// An update whose snapshots fail does not start, and the old version runs again.
func TestUpdateNeedsItsCheckpoint(t *testing.T) {
	labtest.Soak(t) // three captures take 20 s
	t.Parallel()
	for _, kind := range []string{"Deployment", "StatefulSet"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a := newApplication(t, "blocked-"+strings.ToLower(kind), kind, "")
			a.run("create", "quota", "none", "--hard=count/volumesnapshots.snapshot.storage.k8s.io=0")
			a.update(migratedVersion)
			a.shows(a.line("get checkpoints -o jsonpath={..undone}"), "is back at revision 1")
			a.has("precious")
			contains(t, cluster.Refused(t, "h1", "sh", "-c", a.line("rollout status "+kind+"/app")), "could not be snapshotted")
			a.run("annotate", kind, "app", "rookery.io/checkpoints=off")
			a.update(migratedVersion)
			a.has("migrated")
		})
	}
}

// An update scales a StatefulSet down, which deletes a claim. The old version gets its data again.
func TestDroppedClaimReturns(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a := inNamespace(t, "dropped", "StatefulSet")
	apply := func(replicas int, script string) {
		cluster.Apply(t, "h1", fmt.Sprintf(`
{apiVersion: v1, kind: Namespace, metadata: {name: dropped}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app, namespace: dropped}
spec:
  replicas: %d
  selector: {matchLabels: {app: app}}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}}
  template:
    metadata: {labels: {app: app}}
    spec:
      containers:
      - {name: app, image: "localhost/busybox:1", command: [sh, -c, %q], volumeMounts: [{name: data, mountPath: /data}]}
`, replicas, script))
	}
	apply(2, firstVersion)
	a.shows(a.line("exec app-1 -- cp /data/state /data/sale"))
	apply(1, migratedVersion)
	a.has("migrated")
	a.run("wait", "--for=delete", "--timeout=2m", "pvc/data-app-1")
	apply(2, firstVersion)
	defer labtest.NoRetry(t)
	a.shows(a.line("exec app-1 -- cat /data/sale"), "precious")
}

// As Helm does, an update drops a claim, and its rollback creates it again.
func TestUnmountedClaimReturns(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a := newApplication(t, "unmounted", "Deployment", "")
	a.run("exec", "deployment/app", "--", "sh", "-c", "echo sold >/data/state")
	a.run("patch", "deployment/app", "--type=merge", "-p", `{"spec":{"template":{"spec":{"volumes":[{"name":"data"}]}}}}`)
	a.run("delete", "pvc", "data")
	a.run("rollout", "undo", "app")
	const claim = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: unmounted}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}`
	cluster.Apply(t, "h1", claim)
	a.has("sold")

	t.Log("a person who deletes a claim that is mounted gets an empty one")
	a.run("scale", "deployment/app", "--replicas=0")
	a.run("delete", "pvc", "data")
	cluster.Apply(t, "h1", claim)
	a.run("scale", "deployment/app", "--replicas=1")
	a.has("precious")
}

// A Source prunes a workload and a Compose project with their claims.
func TestPrunedClaimsReturn(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a, s := inNamespace(t, "pruned", "Deployment"), newSite(t, "pruned")
	const project = `
name: pruned
services:
  app: {image: "localhost/busybox:1", command: [sh, -c, %q], restart: always, volumes: ["state:/data"]}
volumes: {state: {}}
`
	r := newRepository(t, s.name, map[string]string{
		"notes.yaml": notes("1", "true"), "claim.yaml": notesClaim,
		"stays.yaml":       "{apiVersion: v1, kind: ConfigMap, metadata: {name: stays}}",
		"app/compose.yaml": fmt.Sprintf(project, firstVersion),
	})
	s.add(git, r.HTTPS, "main", "--min-ready", "0", "--interval", "10s", "--prune", "all")
	s.write("milk")
	a.run("exec", "deployment/app", "--", "sh", "-c", "echo sold >/data/state")
	r.push("main", map[string]string{"notes.yaml": "", "claim.yaml": "", "app/compose.yaml": ""})
	s.sync("now")
	s.says("rookery volumes kept -n pruned", "pruned/data", "pruned/state")
	s.sync("undo", "--yes")
	s.serves("1 Bonn milk")
	a.has("sold")

	t.Log("an undo with data restores the claim that has stayed")
	r.push("main", map[string]string{
		"notes.yaml":       strings.Replace(notes("2", "true"), "persistentVolumeClaim: {claimName: data}", "emptyDir: {}", 1),
		"app/compose.yaml": fmt.Sprintf(project, migratedVersion),
	})
	s.sync("now")
	a.has("migrated")
	s.says("rookery volumes kept -n pruned", "pruned/data")
	contains(t, a.run("get", "checkpoints", "-o", "jsonpath={..volumes[*].claim}"), "data", "state")
	s.sync("undo", "--with-data", "--yes")
	s.serves("1 Bonn milk")
	a.has("sold")
}

// A version that ruins its data while it starts is taken back with it, unattended, and again when it is retried.
func TestAutomaticUndoWithData(t *testing.T) {
	labtest.Soak(t) // three crashes take 40 s
	t.Parallel()
	for _, kind := range []string{"Deployment", "StatefulSet"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a := newApplication(t, "undo-"+strings.ToLower(kind), kind, "rookery.io/undo: auto")
			a.update(ruinousVersion)
			a.shows(a.line("get checkpoints"), "Released")
			a.has("precious")
			labtest.Eventually(t, labtest.Patience, func() error {
				_, err := cluster.Run(t.Context(), "h1", "sh", "-c",
					"rookery status | grep 'Checkpoint "+a.namespace+"/.* was restored.* has crashed'")
				return err
			})
			contains(t, cluster.Must(t, "h1", "rookery", "volumes", "kept", "-A"), a.namespace)

			if kind == "Deployment" {
				a.run("rollout", "retry", "app")
			} else {
				a.update(ruinousVersion)
			}
			a.shows(a.line("get checkpoints -o jsonpath={..phase}"), "Released Released")
			a.has("precious")
		})
	}
}

// The migration and the service that waits for it have one Checkpoint, and the migration does not run again after it.
func TestComposeUndoWithData(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	// All pods name the project's first claim: the neighbour's own, or the one that goes back.
	for _, own := range []string{"cache", "spool"} {
		t.Run(own, func(t *testing.T) { undoBesideNeighbour(t, own) })
	}
}

func undoBesideNeighbour(t *testing.T, own string) {
	a, dir := inNamespace(t, "undo-"+own, "Deployment"), t.TempDir()
	up := func(migration, script string) {
		writeFiles(t, dir, map[string]string{"compose.yaml": fmt.Sprintf(`
name: %s
services:
  migrate: {image: "localhost/busybox:1", command: [sh, -c, %q], volumes: ["data:/data"]}
  app:
    image: localhost/busybox:1
    command: [sh, -c, %q]
    restart: always
    volumes: ["data:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {failure_action: rollback}}
  neighbour: # fails over with the others, and goes on serving
    image: localhost/busybox:1
    command: [sh, -c, 'trap "echo last >>/own/log; exit" TERM; echo first >>/own/log; sleep infinity & wait']
    restart: always
    volumes: ["%[4]s:/own"]
volumes: {data: {}, %[4]s: {}}
`, a.namespace, migration, script, own)})
		cluster.Must(t, "h1", "rookery", "compose", "-f", filepath.Join(dir, "compose.yaml"), "up", "-d")
	}
	up("true", firstVersion)
	a.has("precious")
	a.shows(a.line("exec deployment/neighbour -- cat /own/log"), "first")
	pods := func() string { return a.run("get", "pods", "-o", "name") }
	neighbour := regexp.MustCompile(`pod/neighbour-\S+`).FindString(pods())
	up("echo ruined >/data/state", "sleep 1; exit 1")
	a.shows(a.line("get checkpoints"), "Released", "compose "+a.namespace)
	a.has("precious")
	defer labtest.NoRetry(t)
	// The neighbour restarts, unless the volumes' group has divided while no pod named both. It loses no line either way.
	labtest.Eventually(t, labtest.Patience, func() error {
		log, err := cluster.Run(t.Context(), "h1", "sh", "-c", a.line("exec deployment/neighbour -- cat /own/log"))
		want := "first\nlast\nfirst"
		if own == "cache" && slices.Contains(strings.Fields(pods()), neighbour) {
			want = "first"
		}
		if err == nil && strings.TrimSpace(log) != want {
			return fmt.Errorf("the neighbour's log is %q, not %q", log, want)
		}
		return err
	})
}

// The Deployment in the backup has the failed template. The next update removes what only the stable one had.
func TestRestoreAfterUndo(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a, dir := inNamespace(t, "undo-restored", "Deployment"), t.TempDir()
	up := func(script, capability string) {
		writeFiles(t, dir, map[string]string{"compose.yaml": fmt.Sprintf(`
name: undo-restored
services:
  app:
    image: localhost/busybox:1
    command: [sh, -c, %q]
    cap_add: [%s]
    restart: always
    volumes: ["data:/data"]
    deploy: {update_config: {failure_action: rollback}}
volumes: {data: {}}
`, script, capability)})
		cluster.Must(t, "h1", "rookery", "compose", "-f", filepath.Join(dir, "compose.yaml"), "up", "-d")
	}
	up(firstVersion, "SYS_NICE")
	a.has("precious")
	a.run("exec", "deployment/app", "--", "sh", "-c", "echo sold >/data/state")
	up(ruinousVersion, "")
	a.shows(a.line("get checkpoints"), "Released")
	a.has("sold")
	backups := t.TempDir()
	writeFiles(t, backups, map[string]string{"key": "correct horse"})
	key := "--key-file=" + filepath.Join(backups, "key")
	cluster.Must(t, "h1", "rookery", "backup", "save", backups, "--volumes="+a.namespace+"/data", key)
	a.run("delete", "namespace", a.namespace)
	contains(t, cluster.Must(t, "h1", "sh", "-c", "rookery backup restore "+backups+"/rookery-* "+key+" --yes --namespace "+a.namespace),
		"its update had been undone")
	a.has("sold")
	contains(t, a.run("get", "deployment", "app", "-o", "jsonpath={.spec}"), "SYS_NICE")

	up(migratedVersion, "")
	a.has("migrated")
	if spec := a.run("get", "deployment", "app", "-o", "jsonpath={.spec}"); strings.Contains(spec, "SYS_NICE") {
		t.Errorf("the capability has stayed: %s", spec)
	}
}

// A migration reaches its database over the network, ruins it and fails. The application that waits for it never starts.
func TestLinkedDatabaseGoesBack(t *testing.T) {
	t.Parallel()
	a, dir := inNamespace(t, "undo-linked", "Deployment"), t.TempDir()
	up := func(migration string) error {
		writeFiles(t, dir, map[string]string{"compose.yaml": fmt.Sprintf(`
name: undo-linked
services:
  app: # the database
    image: localhost/busybox:1
    command: [sh, -c, 'test -f /data/state || echo precious >/data/state; exec nc -ll -p 99 -e sh -c "echo ruined | tee /data/state"']
    init: true
    restart: always
    volumes: ["data:/data"]
  migrate: {image: "localhost/busybox:1", command: [sh, -c, %[1]q], annotations: {rookery.io/undo-with: app}}
  web:
    image: localhost/busybox:1
    command: [sleep, infinity]
    init: true
    restart: always
    environment: {AFTER: %[1]q}
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {failure_action: rollback}}
volumes: {data: {}}
`, migration)})
		_, err := cluster.Run(t.Context(), "h1", "rookery", "compose", "-f", filepath.Join(dir, "compose.yaml"), "up", "-d")
		return err
	}
	if err := up("true"); err != nil {
		t.Fatal(err)
	}
	a.has("precious")
	if up("until nc app 99 | grep ruined; do sleep 1; done; exit 1") == nil {
		t.Error("up succeeds although the migration fails")
	}
	a.shows(a.line("get checkpoints"), "Released")
	a.has("precious")
	a.shows("rookery volumes kept -n undo-linked", "replaced", "ever")
}

// A quota lets no snapshot through, which `up` foresees, and then one of two, which it does not.
func TestComposeNeedsItsCheckpoint(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a, dir := inNamespace(t, "blocked-project", "Deployment"), t.TempDir()
	up := func(version, checkpoints string) []string {
		writeFiles(t, dir, map[string]string{"compose.yaml": fmt.Sprintf(`
name: blocked-project
services:
  migrate:
    image: localhost/busybox:1
    command: [sh, -c, "echo %[1]s >/data/state"]
    volumes: ["data:/data"]
    deploy: {labels: {rookery.io/checkpoints: %[2]q}}
  app:
    image: localhost/busybox:1
    command: [sh, -c, %[3]q, %[1]s]
    restart: always
    volumes: ["data:/data", "logs:/logs"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {labels: {rookery.io/checkpoints: %[2]q}}
volumes: {data: {}, logs: {}}
`, version, checkpoints, firstVersion)})
		return []string{"rookery", "compose", "-f", filepath.Join(dir, "compose.yaml"), "up", "-d"}
	}
	const snapshots = "count/volumesnapshots.snapshot.storage.k8s.io"
	cluster.Must(t, "h1", up("first", "on")...)
	a.run("create", "quota", "none", "--hard="+snapshots+"=0")
	a.run("create", "quota", "one", "--hard="+snapshots+"=1")
	a.shows(a.line("get quota"), "0/0", "0/1")
	contains(t, cluster.Refused(t, "h1", up("second", "on")...), "nothing was changed", "quota")
	a.run("delete", "quota", "none")
	contains(t, cluster.Refused(t, "h1", up("second", "on")...), "go back to their last version", "quota")
	a.has("first")
	labtest.Eventually(t, labtest.Patience, func() error {
		_, err := cluster.Run(t.Context(), "h1", "sh", "-c", "rookery status | grep 'project blocked-project .* was not started'")
		return err
	})
	cluster.Must(t, "h1", up("second", "off")...)
	a.has("second")
}

// Without snapshots, a service without volumes is updated, and one that could not go back is not deleted.
func TestComposeWithoutSnapshots(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	a, dir := inNamespace(t, "no-snapshots", "Deployment"), t.TempDir()
	up := func(web, app string) []string {
		writeFiles(t, dir, map[string]string{"compose.yaml": fmt.Sprintf(`
name: no-snapshots
services:
  web: {image: "localhost/busybox:1", command: [sleep, %q], restart: always, stop_grace_period: 1s}
  app: {image: "localhost/busybox:1", command: [sh, -c, %q], volumes: ["data:/data", "logs:/logs"], %s}
volumes: {data: {}, logs: {}}
`, web, firstVersion, app)})
		return []string{"rookery", "compose", "-f", filepath.Join(dir, "compose.yaml"), "up", "-d"}
	}
	const snapshots, always = "--hard=count/volumesnapshots.snapshot.storage.k8s.io=", "restart: always"
	cluster.Must(t, "h1", up("1h", always)...)
	a.run("create", "quota", "none", snapshots+"0")
	a.run("create", "quota", "one", snapshots+"1")
	a.shows(a.line("get quota"), "0/0", "0/1")
	cluster.Must(t, "h1", up("2h", always)...)
	a.run("delete", "quota", "none")
	cluster.Must(t, "h1", up("3h", always)...)
	a.shows(a.line("get quota"), "0/1")
	contains(t, cluster.Refused(t, "h1", up("3h", "deploy: {mode: replicated-job}")...), "nothing was changed", "could not be snap")
	a.has("precious")
}
