package save

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// cluster has the claims shop/a and shop/b. The volume that is gone cannot be read.
type cluster struct {
	t     *testing.T
	gone  string
	state []byte // nil: a real one
}

func (c cluster) Backup(context.Context) (*backup.Backup, error) {
	b := backuptest.New(c.t, "a", "b")
	if b.Volumes, b.Files = nil, nil; c.state != nil {
		b.State = c.state
	}
	return b, nil
}

func (c cluster) Volumes(context.Context) ([]inventory.Volume, error) {
	return []inventory.Volume{{Name: "pv-a", Claim: "shop/a", Peer: "h2", Used: 7}, {Name: "pv-b", Claim: "shop/b"}}, nil
}

func (c cluster) ReadVolume(_ context.Context, name string) (io.ReadCloser, error) {
	if name == c.gone {
		return nil, errors.New("there is no such volume")
	}
	return io.NopCloser(bytes.NewReader(backuptest.Archive(c.t, name))), nil
}

func (c cluster) VolumeDeleted(_ context.Context, name string) (bool, error) {
	return name == c.gone, nil
}

func every(all []inventory.Volume) (chosen []backup.Volume, _ error) {
	for _, v := range all {
		chosen = append(chosen, backup.Volume{Name: v.Name, Claim: v.Claim})
	}
	return chosen, nil
}

func keyOf(t *testing.T, text string) *backup.Key {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := backup.ReadKey(path)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func newKey(t *testing.T) *backup.Key { return keyOf(t, "correct horse") }

func TestSavedWithAPublicKeyIsReadBack(t *testing.T) {
	//lint:ignore SA1019 users have such keys
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	var watched []string
	s := Saver{Cluster: cluster{t: t}, Out: &out, Progress: func(label string, size int64, r io.ReadCloser) io.ReadCloser {
		watched = append(watched, fmt.Sprint(label, " ", size > 0))
		return r
	}}
	dir := t.TempDir()
	saved, err := s.Save(t.Context(), Request{To: dir, Key: keyOf(t, pair.Recipient().String()), Volumes: every})
	if err != nil || saved.Lacking() != nil || len(saved.Contents.Files) != 2 {
		t.Fatalf("%+v, %v", saved, err)
	}
	if want := []string{"shop/a true", "shop/b false", "Reading the backup back true"}; !slices.Equal(watched, want) ||
		!strings.Contains(out.String(), "claim shop/a, from h2") {
		t.Errorf("progress of %q, after\n%s", watched, &out)
	}
	file := restore.File{Address: filepath.Join(dir, saved.Name), Key: keyOf(t, pair.String())}
	if _, err := file.Verify(t.Context(), restore.Options{}); err != nil {
		t.Error(err)
	}
}

func TestDeletedVolumeFailsOnlyIfItWasNamed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "notes.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, named := range [][]string{nil, {"shop/b"}} {
		s := Saver{Cluster: cluster{t: t, gone: "pv-b"}, Out: io.Discard}
		saved, err := s.Save(t.Context(), Request{To: dir, Key: newKey(t), Volumes: every, Named: named})
		if err != nil {
			t.Fatal(err)
		}
		if lacks := saved.Lacking(); (lacks != nil) != (named != nil) {
			t.Errorf("named %v: %v", named, lacks)
		}
	}
	if all, _, err := List(t.Context(), dir); err != nil || len(all) != 2 {
		t.Errorf("two backups, within a second as a rule, are listed as %v, %v", all, err)
	}
}

func TestFileThatCannotBeRestoredIsAnError(t *testing.T) {
	s := Saver{Cluster: cluster{t: t, state: []byte("no state")}, Out: io.Discard}
	if _, err := s.Save(t.Context(), Request{To: t.TempDir(), Key: newKey(t)}); !strings.Contains(fmt.Sprint(err), "do not rely on that file") {
		t.Error(err)
	}
}

func TestABackupOfAPeerWithoutTheKeyOfSecretsIsLacking(t *testing.T) {
	saved := &Saved{Backup: &backup.Backup{Info: backup.Info{SecretsKeys: []string{"k1"}}}}
	var err error
	if saved.Backup.Keys, err = keyring.Encode(nil); err != nil {
		t.Fatal(err)
	}
	if err := saved.Lacking(); err == nil || !strings.Contains(err.Error(), "lacks their key k1") {
		t.Errorf("got %v", err)
	}
}

// updated is a cluster in which an update of both claims begins while shop/b is read.
type updated struct {
	cluster
	during string
}

func (c *updated) ReadVolume(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == "pv-b" {
		c.during = "an update"
	}
	return c.cluster.ReadVolume(ctx, name)
}

func (c *updated) Volumes(ctx context.Context) ([]inventory.Volume, error) {
	all, err := c.cluster.Volumes(ctx)
	all[0].Unsettled, all[1].Unsettled = c.during, c.during
	return all, err
}

func TestTheFileSaysWhatWasSavedDuringAnUpdate(t *testing.T) {
	s := Saver{Cluster: &updated{cluster: cluster{t: t}}, Out: io.Discard}
	saved, err := s.Save(t.Context(), Request{To: t.TempDir(), Key: newKey(t), Volumes: every})
	if err != nil {
		t.Fatal(err)
	}
	if got := saved.Contents.Doubts(); len(got) != 1 || !strings.Contains(got[0], "shop/b was saved during an update") {
		t.Errorf("got %q", got)
	}
	if saved.Lacking() == nil {
		t.Error("the backup counts as good")
	}
}

func TestABackupWaitsForAnUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for lasts, want := range map[time.Duration]time.Duration{time.Minute: time.Minute, time.Hour: updatePatience} {
			began := time.Now()
			r := Request{Volumes: func([]inventory.Volume) (chosen []backup.Volume, _ error) {
				if time.Since(began) < lasts {
					chosen = append(chosen, backup.Volume{Unsettled: "an update"})
				}
				return chosen, nil
			}}
			err := Saver{Cluster: cluster{t: t}, Out: io.Discard}.awaitSettled(t.Context(), r)
			if waited := time.Since(began); err != nil || waited != want {
				t.Errorf("for an update of %s it waited %s: %v", lasts, waited, err)
			}
		}
	})
}

func TestNothingIsWrittenWithoutSpace(t *testing.T) {
	dir := t.TempDir()
	huge := func([]inventory.Volume) ([]backup.Volume, error) {
		return []backup.Volume{{Name: "pv-a", Claim: "shop/a", Used: 1 << 60}}, nil
	}
	_, err := Saver{Cluster: cluster{t: t}, Out: io.Discard}.Save(t.Context(), Request{To: dir, Key: newKey(t), Volumes: huge})
	if left, _ := os.ReadDir(dir); !strings.Contains(fmt.Sprint(err), "to spare") || len(left) > 0 {
		t.Errorf("%v, and there is %v", err, left)
	}
}

func TestNothingIsWrittenWithoutAKey(t *testing.T) {
	dir := t.TempDir()
	_, err := Saver{Cluster: cluster{t: t}, Out: io.Discard}.Save(t.Context(), Request{To: dir, Volumes: every})
	if left, _ := os.ReadDir(dir); !errors.Is(err, backup.ErrNoKey) || len(left) > 0 {
		t.Errorf("%v, and there is %v", err, left)
	}
}

// The guide shows this with the program age, which the library stands in for.
func TestAVolumeIsExtractedWithoutRookery(t *testing.T) {
	dir := t.TempDir()
	saved, err := Saver{Cluster: cluster{t: t}, Out: io.Discard}.Save(t.Context(),
		Request{To: dir, Key: keyOf(t, "correct horse"), Volumes: every})
	if err != nil {
		t.Fatal(err)
	}
	file, unread := os.ReadFile(filepath.Join(dir, saved.Name))
	passphrase, err := age.NewScryptIdentity("correct horse")
	if err := errors.Join(unread, err); err != nil {
		t.Fatal(err)
	}
	extract := exec.CommandContext(t.Context(), "sh", "-c", `zstd -dc | tar xO --wildcards "volumes/pv-b/tar-*" | tar xO`)
	if extract.Stdin, err = age.Decrypt(bytes.NewReader(file), passphrase); err != nil {
		t.Fatal(err)
	}
	if out, err := extract.CombinedOutput(); err != nil || string(out) != "pv-b" {
		t.Errorf("%q, %v", out, err)
	}
}
