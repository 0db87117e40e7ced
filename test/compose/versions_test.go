package compose

import (
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A user who knows only the Compose file gets yesterday's file back, on the folder's peer and on a laptop.
func TestAFileComesBackByItsPath(t *testing.T) {
	t.Parallel()
	p := newProject(t, "wiki", map[string]string{"data/notes.txt": "monday\n", "data/my pages/a": "a\n", "data/conf/c": "c\n",
		"compose.yaml": `{volumes: {my_db: {}}, services: {app: {image: "localhost/busybox:1", command: [sleep, infinity],
  stop_grace_period: 0s, restart: always, volumes: ["./data:/data", "./data/conf:/conf", "my_db:/db"]}}}`})
	on := func(host, script string) string {
		t.Helper()
		out := cluster.Must(t, host, "sh", "-ec", `exec 2>&1; cd "$0"; `+script, p.dir)
		t.Logf("%s# %s\n%s", host, script, out)
		return out
	}
	p.must("up", "-d")
	p.sh("app", "chown 33:44 /data/notes.txt; chmod 640 /data/notes.txt; ln -s /etc /data/out")
	on("h1", `claim=$(rookery -n wiki get pvc -o name | grep -o 'data-.*')
printf '%s\n' --- "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: monday},
  spec: {source: {persistentVolumeClaimName: $claim}}}" | rookery -n wiki apply -f -`)
	labtest.Eventually(t, labtest.Patience, func() error {
		out, err := cluster.Run(t.Context(), "h1", "rookery", "-n", "wiki", "get", "volumesnapshot/monday", "-o", "jsonpath={.status.readyToUse}")
		if err == nil && strings.TrimSpace(out) != "true" {
			err = errors.New("the snapshot is not ready")
		}
		return err
	})
	contains(t, on("h2", "rookery volumes -n wiki; rookery volumes points ./data"), "wiki/./data (app)", "snapshot/monday")
	contains(t, on("h1", "cd /; rookery volumes points wiki_my_db; ! rookery volumes move wiki/app h2"), "wiki/./data (app)\n  wiki/my-db (app)")
	if !testing.Short() { // the volume, its snapshot and the folder are on different peers
		said := on("client", "rookery volumes move my_db h3; rookery operations | grep ' wiki/'")
		if contains(t, said, "./data"); strings.Contains(said, "data-") {
			t.Error("a folder is called by its claim's name")
		}
	}

	defer labtest.NoRetry(t)
	p.sh("app", `touch /tmp/same; echo tuesday >/data/notes.txt; chown 0:0 /data/notes.txt; rm -r '/data/my pages'`)
	contains(t, on("client", "rookery volumes points ./data/notes.txt"), "7B", "snapshot/")
	contains(t, on("h1", "cd data; rookery volumes points './my pages/a'"), "deleted", "2B")
	said := on("h1", "rookery volumes restore ./data/notes.txt --from monday --yes")
	on("h2", "cd /; rookery volumes restore 'wiki/./data/my pages'")
	labtest.HasData(t, p.sh("app", "cd /data; cat notes.txt my*/a /tmp/same; stat -c %u:%g:%a notes.txt; ls -A"),
		"monday\na\n33:44:640\nconf\nmy pages\nnotes.txt\nout")
	on("h3", "cd /; "+strings.Split(said, "`")[1]+" --yes")
	labtest.HasData(t, p.sh("app", "cat /data/notes.txt"), "tuesday")

	contains(t, on("h1", "! rookery volumes restore ./data/conf --from monday --yes"), "mounts conf by itself")
	contains(t, on("h1", "! rookery volumes points ./data/out/passwd"), "no snapshot has it")
}
