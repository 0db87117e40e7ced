package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// runDataVerb runs a command, and returns its standard output.
func runDataVerb(t *testing.T, c *cobra.Command, args string) (string, error) {
	var out, errOut strings.Builder
	c.SilenceErrors, c.SilenceUsage = true, true
	c.SetOut(&out)
	c.SetErr(&errOut)
	c.SetArgs(strings.Fields(args))
	err := c.ExecuteContext(t.Context())
	return out.String(), err
}

// serveVolumes makes the cluster of the test one with the claims shop/a and mail/b, and kept data of each.
// The caller may add routes.
func serveVolumes(t *testing.T) *http.ServeMux {
	mux := http.NewServeMux()
	answer := func(path string, write func(w http.ResponseWriter, r *http.Request) error) {
		mux.HandleFunc(adminwire.Prefix+path, func(w http.ResponseWriter, r *http.Request) {
			if err := write(w, r); err != nil {
				t.Error(err)
			}
		})
	}
	for path, value := range map[string]any{
		"volumes": []inventory.Volume{{Name: "pv-a", Claim: "shop/a", Bytes: 1 << 30}, {Name: "pv-b", Claim: "mail/b"}},
		"kept":    inventory.KeptData{Items: []inventory.Kept{{ID: "kept-a", Claim: "shop/a"}, {ID: "kept-b", Claim: "mail/b"}}},
	} {
		answer(path, func(w http.ResponseWriter, _ *http.Request) error { return json.NewEncoder(w).Encode(value) })
	}
	b := backuptest.New(t, "a", "b")
	b.Volumes = nil
	answer("backup", func(w http.ResponseWriter, r *http.Request) error {
		if !r.URL.Query().Has("keys") {
			t.Error("a backup was requested without the keys of Secrets")
		}
		return b.Write(w, nil)
	})
	answer("archives/{name}", func(w http.ResponseWriter, r *http.Request) error {
		_, err := w.Write(backuptest.Archive(t, r.PathValue("name")))
		return err
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c, clusters: [{name: c, cluster: {server: %q}}],
  contexts: [{name: c, context: {cluster: c, namespace: shop}}]}`, server.URL)
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", kubeconfig)
	return mux
}

func TestVolumesAreListedByNamespace(t *testing.T) {
	serveVolumes(t)
	for args, want := range map[string]string{
		"": "pv-a pv-b kept-a kept-b", "ls -n shop": "pv-a kept-a", "list -n shop -A -o yaml": "pv-a pv-b",
		"--json -n mail": "pv-b", "-n none": "", "kept": "kept-a kept-b", "kept list -n mail -o json": "kept-b",
	} {
		out, err := runDataVerb(t, volumesCommand(), args)
		for _, name := range []string{"pv-a", "pv-b", "kept-a", "kept-b"} {
			if err != nil || strings.Contains(out, name) != strings.Contains(want, name) {
				t.Errorf("volumes %s: %v; want %s in\n%s", args, err, want, out)
			}
		}
		if strings.Contains(args, "json") && !json.Valid([]byte(out)) {
			t.Errorf("volumes %s prints no JSON:\n%s", args, out)
		}
	}
}

func TestSaveWithoutFlags(t *testing.T) {
	var keys *adminwire.BackupKeys
	serveVolumes(t).HandleFunc(adminwire.Prefix+"backup-schedule/key", func(w http.ResponseWriter, _ *http.Request) {
		if keys == nil {
			http.Error(w, "no schedule", http.StatusConflict)
		} else if err := json.NewEncoder(w).Encode(keys); err != nil {
			t.Error(err)
		}
	})
	for _, tt := range []struct {
		keys  *adminwire.BackupKeys
		files int
		want  string
	}{
		{nil, 0, "give --key-file"},
		{&adminwire.BackupKeys{Key: []byte("correct horse"), Unshown: true}, 0, "--show-key"},
		{&adminwire.BackupKeys{Key: []byte("correct horse")}, 1, "Verified: claim mail/b"},
	} {
		keys = tt.keys
		dir := t.TempDir()
		out, err := runDataVerb(t, backupCommand(), "save "+dir)
		files, _ := os.ReadDir(dir)
		if len(files) != tt.files || (err == nil) != (tt.files > 0) || !strings.Contains(fmt.Sprint(out, err), tt.want) ||
			tt.files > 0 && filepath.Ext(files[0].Name()) != ".age" {
			t.Errorf("want %q: %v, and there is %v, after\n%s", tt.want, err, files, out)
		}
	}
}

func TestBackupVerbsReportAsJSON(t *testing.T) {
	serveVolumes(t)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flags := range []string{"-n shop", "--volumes=a", "--volumes=shop/a"} {
		dir := t.TempDir()
		report := func(args string, into any) {
			out, err := runDataVerb(t, backupCommand(), args)
			if err == nil {
				err = yaml.UnmarshalStrict([]byte(out), into)
			}
			if err != nil {
				t.Fatalf("backup %s: %v, after\n%s", args, err, out)
			}
		}
		var saved, inspected, verified backupReport
		var listed []listedBackup
		report("save "+dir+" --key-file "+key+" -o json "+flags, &saved)
		report("ls "+dir+" -o json", &listed)
		report("inspect "+filepath.Join(dir, saved.Name)+" -o yaml --key-file "+key, &inspected)
		report("verify "+filepath.Join(dir, saved.Name)+" -o json --key-file "+key, &verified)
		if len(listed) != 1 || listed[0].Name != saved.Name || len(inspected.Volumes) != 1 {
			t.Errorf("%s: %+v is listed as %+v, and has %+v", flags, saved, listed, inspected.Volumes)
		}
		for _, p := range []*backupProof{saved.Proof, verified.Proof} {
			if !p.Whole || p.Claims["shop/a"].Files != 1 || len(p.UnsavedClaims) != 1 {
				t.Errorf("%s: %+v", flags, p)
			}
		}
	}
}

func TestABackupIsNotTakenForSomethingElse(t *testing.T) {
	dir := t.TempDir()
	file, key := filepath.Join(dir, "b.tar.zst"), filepath.Join(dir, "key")
	b := backuptest.New(t, "a")
	b.Volumes = nil
	var data strings.Builder
	for _, err := range []error{b.Write(&data, nil), os.WriteFile(file, []byte(data.String()), 0o600),
		os.WriteFile(key, []byte("correct horse battery staple\n"), 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		command    *cobra.Command
		args, want string
	}{
		{volumesImportCommand(), file + " shop/a", "is a backup of a cluster"},
		{backupCommand(), "verify " + file + " --key-file " + key, "The backup is not encrypted"},
	} {
		if out, err := runDataVerb(t, tt.command, tt.args); !strings.Contains(fmt.Sprint(out, err), tt.want) {
			t.Errorf("%s: %v, after\n%s", tt.args, err, out)
		}
	}
}

// These are refused before a cluster is asked.
func TestMistakesWithArchives(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		command    func() *cobra.Command
		args, want string
	}{
		{volumesMoveCommand, "shop/data h2 -n other", "not in namespace other"},
		{volumesExportCommand, "shop/data DIR -n other", "not in namespace other"},
		{volumesImportCommand, "DIR shop/", "is not a claim"},
		{volumesImportCommand, "DIR shop/data -n shop", "is a directory"},
		{backupCommand, "save DIR --volumes shop/data", "equals sign"},
		{backupCommand, "verify DIR", "rookery backup list"},
		{backupCommand, "restore FILE -n shop --volumes=shop/data", "leave out --volumes"},
		{backupCommand, "save DIR --secrets-keys no", "leave out --secrets-keys"},
		{backupCommand, "save DIR -n shop --volumes=mail/data", "not in namespace shop"},
		{backupCommand, "restore FILE -n shop -o json", "--dry-run"},
		{backupCommand, "restore FILE --peer h2", "--peer is for"},
		{backupCommand, "restore FILE --all --timeout 1m", "--timeout is for --rehearse"},
		{backupCommand, "restore FILE --rehearse -n shop", "none of the others can be"},
		{volumesRestoreCommand, "shop/data", "add --from POINT or --at TIME"},
		{volumesRestoreCommand, "3f9a1c07be -n shop --as mail/data --timeout 1d", "not in namespace shop"},
	} {
		_, err := runDataVerb(t, tt.command(), strings.ReplaceAll(tt.args, "DIR", dir))
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v; want %q", tt.args, err, tt.want)
		}
	}
}

func TestDescribeNewerKept(t *testing.T) {
	kept := inventory.KeptData{Items: []inventory.Kept{
		{ID: "new", Claim: "shop/data", Reason: "deleted", Since: time.Now().Add(-time.Hour), Left: 23 * time.Hour},
	}}
	want := `POSSIBLY NEWER DATA of claim shop/data is kept, for 23h more (deleted 1h ago). To get that instead of the backup's files:
  rookery volumes restore new
Then run this command again for the other objects.

`
	if got := describeNewerKept(kept, restore.Request{Namespace: "shop"}); got != want {
		t.Errorf("got\n%s", got)
	}
}
