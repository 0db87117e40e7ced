package delivery

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/test/gitserver"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const notesClaim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}}`

// notes is an application whose data is /data/notes. It runs a script before it serves.
func notes(version, start string) string {
	return fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: notes}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: notes}}
  template:
    metadata: {labels: {app: notes}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: notes
        image: localhost/busybox:1
        command: [sh, -c, %q]
        env: [{name: VERSION, value: %q}, {name: CITY, value: "${site.city}"}]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
`, start+"; exec sleep infinity", version)
}

const ruin = "echo ruined >/data/notes; sync; exit 1"

// site is a cluster's view of one source, by the commands of a user.
type site struct {
	*labtest.Cluster
	t          *testing.T
	name, host string
}

// add follows a branch with the rights of a namespace of the source's name.
func (s site) add(server *gitserver.Server, url, branch string, flags ...string) string {
	s.t.Helper()
	dir := s.t.TempDir()
	writeFiles(s.t, dir, map[string]string{
		"ca": string(server.Secret[delivery.SecretCA]), "password": string(server.Secret[delivery.SecretPassword]) + "\r\n",
	})
	return s.Must(s.t, s.host, append([]string{
		"rookery", "sync", "add", s.name, url, "-n", s.name, "--branch", branch, "--var", "city=Bonn",
		"--username", string(server.Secret[delivery.SecretUsername]), "--password-file", filepath.Join(dir, "password"),
		"--ca-file", filepath.Join(dir, "ca"),
	}, flags...)...)
}

func (s site) sync(verb string, flags ...string) string {
	s.t.Helper()
	return s.Must(s.t, s.host, append([]string{"rookery", "sync", verb, s.name}, flags...)...)
}

func (s site) fails(verb string, flags ...string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), s.host, append([]string{"rookery", "sync", verb, s.name}, flags...)...)
	if err == nil {
		s.t.Fatalf("sync %s succeeds:\n%s", verb, out)
	}
	return out
}

// write appends a line to the application's data.
func (s site) write(line string) {
	s.t.Helper()
	s.Must(s.t, s.host, "rookery", "-n", s.name, "exec", "deploy/notes", "--", "sh", "-c", "echo "+line+" >>/data/notes; sync")
}

// serves waits until the application has this version, city and data, as words.
func (s site) serves(want string) {
	s.t.Helper()
	defer labtest.NoRetry(s.t)
	labtest.Eventually(s.t, labtest.Patience, func() error {
		out, err := s.Run(s.t.Context(), s.host, "rookery", "-n", s.name, "exec", "deploy/notes", "--",
			"sh", "-c", "echo $VERSION $CITY; cat /data/notes")
		if got := strings.Join(strings.Fields(out), " "); err == nil && got != want {
			return fmt.Errorf("it serves %q, want %q", got, want)
		}
		return err
	})
}

func (s site) says(command string, words ...string) {
	s.t.Helper()
	labtest.Eventually(s.t, 2*labtest.Patience, func() error {
		out, _ := s.Run(s.t.Context(), s.host, strings.Fields(command)...) // status fails when there is a problem
		for _, word := range words {
			if !strings.Contains(out, word) {
				return fmt.Errorf("%s does not say %q:\n%s", command, word, out)
			}
		}
		return nil
	})
}

func newSite(t *testing.T, name string) site {
	t.Cleanup(func() {
		if t.Failed() {
			out, err := cluster.Run(context.Background(), "h1", "rookery", "-n", name, "get", "sources,checkpoints,pods", "-o", "yaml")
			t.Log(out, err)
		}
	})
	return site{&cluster, t, name, "h2"}
}

func TestSyncCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, "verbs")
	const settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {colour: red}}"
	r := newRepository(t, s.name, map[string]string{
		"notes.yaml": notes("1", "true"), "claim.yaml": notesClaim, "settings.yaml": settings,
	})
	contains(t, s.add(git, r.HTTPS, "main", "--min-ready", "0", "--interval", "1h"), "role admin in verbs", "is applied")
	s.write("milk")

	s.sync("hold", "--reason", "stocktaking")
	second := r.push("main", map[string]string{"notes.yaml": notes("2", "echo migrated >>/data/notes"), "settings.yaml": ""})
	contains(t, s.sync("now"), second[:7]+" waits for the end of the hold: stocktaking")
	contains(t, s.sync("diff"), "update Deployment verbs/notes", "migrated", "delete ConfigMap verbs/settings")
	s.serves("1 Bonn milk")
	s.Cure(t, s.host, "source/verbs/verbs/hold", "resume")
	s.serves("2 Bonn milk migrated")

	contains(t, s.sync("undo", "--with-data", "--yes"), "is back as it was")
	s.serves("1 Bonn milk")
	s.says("rookery -n verbs get configmaps", "settings")
	s.says("rookery volumes kept -n verbs", "replaced")

	// What is broken, empty or forbidden changes nothing, and a claim that has left stays.
	r.push("main", map[string]string{"notes.yaml": "kind: Deployment\napiVersion: apps/v1\n\tspec:"})
	contains(t, s.fails("now"), "cannot render", "notes.yaml")
	r.push("main", map[string]string{"notes.yaml": "", "claim.yaml": "", "README.md": "nothing"})
	contains(t, s.fails("now"), "cannot render")
	r.push("main", map[string]string{"a.yaml": strings.Replace(settings, "name:", "namespace: default, name:", 1)})
	contains(t, s.fails("now"), "the Source has rights only in")
	s.serves("1 Bonn milk")
	r.push("main", map[string]string{"a.yaml": settings})
	s.sync("now")
	s.says("rookery sync show verbs", "Left behind:", "PersistentVolumeClaim verbs/data")
	contains(t, s.sync("remove", "--yes"), "stay")
	s.Must(t, s.host, "rookery", "delete", "namespace", s.name, "--wait=false")
}

func TestRuinedDataComesBackUnattended(t *testing.T) {
	labtest.Soak(t) // with -short: TestLinkedDatabaseGoesBack and TestUndoWithData
	t.Parallel()
	s := newSite(t, "ruin")
	r := newRepository(t, s.name, map[string]string{"notes.yaml": notes("1", "true"), "claim.yaml": notesClaim})
	s.add(git, r.HTTPS, "main", "--min-ready", "0", "--interval", "2s")
	s.sync("set", "--min-ready", "10s")
	s.write("milk")
	bad := r.push("main", map[string]string{"notes.yaml": notes("2", ruin)})
	s.says("rookery sync show ruin", "Undone: main@"+bad[:7], "is back as it was")
	s.serves("1 Bonn milk")
	s.says("rookery status", bad[:7])

	// The failed version may have acknowledged writes. That outlasts a revert.
	s.says("rookery sync show ruin", r.push("main", map[string]string{"notes.yaml": notes("1", "true")})[:7])
	s.says("rookery status", "ruin/data went back to a checkpoint", "rookery volumes discard")
	s.says("rookery volumes kept -n ruin", "replaced", "ever")
	s.Cure(t, s.host, "ruin/data went back to a checkpoint", "discard")
	s.sync("remove", "--yes")
	s.Must(t, s.host, "rookery", "delete", "namespace", s.name, "--wait=false")
}
