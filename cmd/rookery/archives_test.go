package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/restore"
)

func TestExportReplacesOnlyWhenAsked(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		files     string
		overwrite bool
		want      string
	}{{"first", false, "first"}, {"second", false, "first"}, {"third", true, "third"}} {
		e := volumeExport{claim: "data", target: dir + "/a.tar.zst", overwrite: tt.overwrite}
		err := e.store(t.Context(), strings.NewReader(tt.files), 9, io.Discard)
		if (err == nil) != (tt.files == tt.want) || err != nil && !strings.Contains(err.Error(), "--overwrite") {
			t.Errorf("export %s: %v", tt.files, err)
		}
		f, err := openArchive(t.Context(), e.target, nil)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := io.ReadAll(f); string(data) != tt.want || f.Close() != nil {
			t.Errorf("after %s the archive has %q, %v", tt.files, data, err)
		}
	}
	for range 2 { // within a second, as a rule
		if err := (volumeExport{target: dir}).store(t.Context(), strings.NewReader("x"), 9, io.Discard); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := os.ReadDir(dir); len(all) != 3 {
		t.Errorf("there is %v, %v", all, err)
	}
	for _, name := range []string{"/c.tar", "/b.tar.gz"} {
		if _, _, err := exportTarget(dir + name); err == nil || !strings.Contains(err.Error(), "end in .tar.zst") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompressedArchives(t *testing.T) {
	var zst, gz bytes.Buffer
	w := gzip.NewWriter(&gz)
	_, err := io.WriteString(w, "files")
	if err := errors.Join(err, w.Close(), compress(&zst, strings.NewReader("files"))); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		gz.String(): "files", gz.String()[:gz.Len()-2]: "is cut off", zst.String()[:zst.Len()-6]: "is cut off",
		"\xfd7zXZ": "xzcat",
	} {
		var data []byte
		f, err := openArchive(t.Context(), "-", strings.NewReader(file))
		if err == nil {
			data, err = io.ReadAll(f)
		}
		if err == nil && string(data) != want || err != nil && (want == "files" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q, %v; want %q", data, err, want)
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
		{volumesImportCommand, "DIR shop/", "is no claim"},
		{volumesImportCommand, "DIR shop/data -n shop", "is a directory"},
		{backupCommand, "save DIR --key-file=", "--key-file is empty"},
		{backupCommand, "save DIR --volumes shop/data", "equals sign"},
		{backupCommand, "verify DIR", "rookery backup list"},
		{backupCommand, "restore FILE -n shop --volumes=shop/data", "leave out --volumes"},
	} {
		c := tt.command()
		c.SilenceErrors, c.SilenceUsage = true, true
		c.SetArgs(strings.Fields(strings.ReplaceAll(tt.args, "DIR", dir)))
		if err := c.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s %s: %v; want %q", c.Name(), tt.args, err, tt.want)
		}
	}
	if _, err := readyNode(t.Context(), fake.NewSimpleClientset(), "h33"); err == nil {
		t.Error("a peer that does not exist can get a volume")
	}
}

func TestNewerKept(t *testing.T) {
	made, hour := time.Now().Add(-10*time.Hour), time.Now().Add(-time.Hour)
	kept := admin.KeptData{Items: []admin.Kept{
		{ID: "new", Claim: "shop/data", Reason: "deleted", Since: hour, Left: 23 * time.Hour},
		{ID: "old", Claim: "shop/data", Since: made.Add(-time.Hour)},
		{ID: "elsewhere", Claim: "mail/data", Since: hour},
		{ID: "exists", Claim: "shop/logs", Since: hour},
	}}
	plan := &restore.Plan{Steps: []restore.Step{
		{Action: restore.Create, Kind: "PersistentVolumeClaim", Name: "data"},
		{Action: restore.Keep, Kind: "PersistentVolumeClaim", Name: "logs"},
	}}
	want := `NEWER DATA of claim shop/data is kept, for 23h more (deleted 1h ago). To get that instead of the backup's files:
  rookery volumes restore new
Then run this command again for the other objects.

`
	if got := newerKept(kept, made, restore.Request{Namespace: "shop"}, plan); got != want {
		t.Errorf("got\n%s", got)
	}
}
