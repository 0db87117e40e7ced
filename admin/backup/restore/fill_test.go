package restore

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// restoredCluster has a volume pv-CLAIM for each claim, which awaits its files, and fills it as a peer does.
type restoredCluster struct {
	*fake.Clientset
	t      *testing.T
	filled []string
	broken string // the volume that cannot be filled
}

func newRestoredCluster(t *testing.T, from *backup.Backup, claims ...string) *restoredCluster {
	c := &restoredCluster{Clientset: fake.NewSimpleClientset(), t: t}
	for _, claim := range claims {
		pv := &v1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv-" + claim}}
		pv.Spec.ClaimRef, pv.Status.Phase = &v1.ObjectReference{Namespace: "shop", Name: claim}, v1.VolumeBound
		volume.Await(pv, "h1")
		if i := slices.IndexFunc(from.Volumes, func(v backup.Volume) bool { return v.Name == pv.Name }); i >= 0 {
			pv.Annotations[ArchiveAnnotation] = from.Volumes[i].Sum
		}
		must(t, c.Tracker().Add(pv))
	}
	return c
}

func (c *restoredCluster) fill(ctx context.Context, name string, files io.Reader) error {
	data, err := io.ReadAll(files)
	if err != nil || name == c.broken {
		return errors.Join(err, errors.New("it is not filled"))
	}
	if !bytes.Equal(data, backuptest.Archive(c.t, name)) {
		c.t.Errorf("%s got other files", name)
	}
	pv, err := c.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	must(c.t, err)
	volume.Filled(pv)
	c.filled = append(c.filled, name)
	_, err = c.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	return err
}

func (c *restoredCluster) awaiting(path string, claims ...string) (already bool, err error) {
	f := Filler{From: File{Address: path}, Fill: c.fill, Out: io.Discard}
	return f.Awaiting(c.t.Context(), c, claims, len(claims) == 0)
}

func TestFillingGoesOnWithWhatStillWaits(t *testing.T) {
	b := backuptest.New(t, "a", "b", "c")
	path := backuptest.Store(t, b)
	c := newRestoredCluster(t, b, "a", "b", "c")
	if _, err := c.awaiting(path, "shop/c", "shop/x"); !errors.Is(err, ErrNotWaiting) || len(c.filled) > 0 {
		t.Errorf("with a claim that does not wait: %v, filled %v", err, c.filled)
	}
	if _, err := c.awaiting(path, "shop/c"); err != nil || !slices.Equal(c.filled, []string{"pv-c"}) {
		t.Errorf("one claim: %v, filled %v", err, c.filled)
	}
	c.broken = "pv-a"
	if _, err := c.awaiting(path); !strings.Contains(fmt.Sprint(err), "claim shop/a") || !slices.Contains(c.filled, "pv-b") {
		t.Errorf("one volume that fails must not stop the next: %v, filled %v", err, c.filled)
	}
	c.broken = ""
	for _, want := range []bool{false, true} {
		if already, err := c.awaiting(path); err != nil || already != want || len(c.filled) != 3 {
			t.Errorf("already: %t, want %t; %v, filled %v", already, want, err, c.filled)
		}
	}
	if _, err := c.awaiting(backuptest.Store(t, backuptest.New(t, "other"))); !errors.Is(err, ErrNoneWaits) {
		t.Errorf("another backup: %v", err)
	}
}

// cutOff is a backup of the claims a and b that ends within the files of b.
func cutOff(t *testing.T) (*backup.Backup, string) {
	b, noise := backuptest.New(t, "a", "b"), make([]byte, 2<<20)
	rand.Read(noise)
	b.Files = func(v backup.Volume) (io.ReadCloser, error) {
		text := map[string]string{"pv-a": "pv-a", "pv-b": string(noise)}[v.Name]
		return io.NopCloser(bytes.NewReader(backuptest.Archive(t, text))), nil
	}
	path := backuptest.Store(t, b)
	must(t, os.Truncate(path, 1<<20))
	return b, path
}

func TestFillingFromADamagedBackup(t *testing.T) {
	b, path := cutOff(t)
	c := newRestoredCluster(t, b, "a", "b", "new")
	_, err := c.awaiting(path)
	for _, want := range []string{"claim shop/b", "claim shop/new still waits: its volume is not in this backup"} {
		if !strings.Contains(fmt.Sprint(err), want) || !slices.Equal(c.filled, []string{"pv-a"}) {
			t.Errorf("%v, filled %v; want %q", err, c.filled, want)
		}
	}
}

func TestVerify(t *testing.T) {
	var size int64
	whole := File{Address: backuptest.Store(t, backuptest.New(t, "a")),
		Progress: func(_ string, n int64, file io.ReadCloser) io.ReadCloser { size = n; return file }}
	info, err := os.Stat(whole.Address)
	must(t, err)
	if c, err := whole.Verify(t.Context(), Options{}); err != nil || c.Files["pv-a"].Files != 1 || size != info.Size() {
		t.Errorf("a whole backup of %d bytes: %v, %+v, progress of %d", info.Size(), err, c, size)
	}
	_, path := cutOff(t)
	c, err := File{Address: path}.Verify(t.Context(), Options{})
	if !errors.Is(err, backup.ErrDamaged) || c == nil || c.Volumes[0].Lacks != "" || c.Volumes[1].Lacks == "" {
		t.Errorf("one that is cut off: %v, %+v", err, c)
	}
	if c, err := (File{Address: t.TempDir()}).Verify(t.Context(), Options{}); c != nil || !strings.Contains(fmt.Sprint(err), "backup list") {
		t.Errorf("a directory: %v", err)
	}
}

// PowerShell redirects `rookery backup keys` into UTF-16 with CRLF, and Notepad adds a byte order mark.
func TestSecretsKeysAsWindowsSavesThem(t *testing.T) {
	sum := sha256.Sum256(make([]byte, 32))
	want := []keyring.Key{{Name: fmt.Sprintf("k%x", sum[:5])}} // its secret is all zeros
	text, err := keyring.Encode(want)
	must(t, err)
	marked := "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(marked)))
	must(t, err)
	path := filepath.Join(t.TempDir(), "keys")
	if _, err := ReadSecretsKeys(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for _, data := range [][]byte{[]byte(marked), wide} {
		must(t, os.WriteFile(path, data, 0o600))
		if keys, err := ReadSecretsKeys(path); err != nil || !slices.Equal(keys, want) {
			t.Errorf("%.8q…: %d keys, %v", data, len(keys), err)
		}
	}
}

func TestNewerKept(t *testing.T) {
	made, hour := time.Now().Add(-10*time.Hour), time.Now().Add(-time.Hour)
	kept := inventory.KeptData{Unasked: map[string]string{"h3": "it is away"}, Items: []inventory.Kept{
		{ID: "replaced", Claim: "shop/data", Since: hour.Add(-time.Minute)},
		{ID: "new", Claim: "shop/data", Since: hour},
		{ID: "old", Claim: "shop/data", Since: made.Add(-time.Hour)},
		{ID: "unchanged", Claim: "shop/data", Since: hour, Snapshot: "s", At: new(made.Add(-time.Hour))},
		{ID: "snapshot", Claim: "shop/data", Since: hour, Kind: "snapshot"},
		{ID: "elsewhere", Claim: "mail/data", Since: hour},
		{ID: "exists", Claim: "shop/logs", Since: hour},
	}}
	steps := []Step{{Action: Create, Kind: kindClaim, Name: "data"}, {Action: Keep, Kind: kindClaim, Name: "logs"}}
	for _, tt := range []struct {
		plan        *Plan
		claim, want string
	}{
		{&Plan{Steps: steps}, "", "new 1"},
		{&Plan{Steps: steps[1:]}, "", "0"},
		{nil, "", "new exists 1"},
		{nil, "logs", "exists 1"},
	} {
		newer, got := NewerKept(kept, made, Request{Namespace: "shop", Claim: tt.claim}, tt.plan), ""
		for _, k := range newer.Items {
			got += k.ID + " "
		}
		if got += fmt.Sprint(len(newer.Unasked)); got != tt.want {
			t.Errorf("IDs and the number of silent peers: %q, want %q", got, tt.want)
		}
	}
}
