// Package backuptest makes small backups that can be restored, for the tests of those who write and read them.
package backuptest

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/volume"
)

// State is a state of n keys as the store writes it.
func State(n int, each func(i int) (key string, value []byte)) []byte {
	state := []byte("rookery\x01")
	for _, v := range []uint64{1, 1, 1, uint64(n)} {
		state = binary.BigEndian.AppendUint64(state, v)
	}
	for i := range n {
		key, value := each(i)
		record := append(binary.AppendUvarint(nil, uint64(len(key))), key...)
		record = append(append(binary.AppendUvarint(record, uint64(len(value))), value...), 2, 2, 0)
		state = append(binary.BigEndian.AppendUint32(state, uint32(len(record))), record...)
	}
	return binary.BigEndian.AppendUint32(state, crc32.Checksum(state, crc32.MakeTable(crc32.Castagnoli)))
}

// Archive is a tar archive with one file.
func Archive(t testing.TB, text string) []byte {
	t.Helper()
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	must(t, w.WriteHeader(&tar.Header{Name: "file", Mode: 0o644, Size: int64(len(text))}))
	_, err := io.WriteString(w, text)
	must(t, err)
	must(t, w.Close())
	return buf.Bytes()
}

// New is a backup of claims in the namespace shop, whose names must be sorted. The volume of a claim is called
// pv-CLAIM, and its archive has one file with that name as its text.
func New(t *testing.T, claims ...string) *backup.Backup {
	t.Helper()
	bundle, err := identitytest.New(t, "h1").Bundle(nil)
	must(t, err)
	b := &backup.Backup{Info: backup.Info{Cluster: "5f3a9c01", Made: time.Now().UTC().Truncate(time.Second)}}
	b.Identity, err = json.Marshal(bundle)
	must(t, err)
	b.State = State(len(claims), func(i int) (string, []byte) {
		return "/registry/persistentvolumes/pv-" + claims[i], fmt.Appendf(nil, `{"apiVersion": "v1",
			"kind": "PersistentVolume", "metadata": {"name": "pv-%[1]s"}, "spec": {
			"claimRef": {"namespace": "shop", "name": %[1]q}, "csi": {"driver": %[2]q, "volumeHandle": "pv-%[1]s"}}}`,
			claims[i], volume.Driver)
	})
	for _, claim := range claims {
		b.Volumes = append(b.Volumes, backup.Volume{Name: "pv-" + claim, Claim: "shop/" + claim, Size: 1 << 30})
	}
	b.Files = func(v backup.Volume) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(Archive(t, v.Name))), nil
	}
	return b
}

// Store writes a backup without encryption into a temporary directory, and returns the file's path.
func Store(t testing.TB, b *backup.Backup) string {
	t.Helper()
	var buf bytes.Buffer
	must(t, b.Write(&buf, nil))
	path := filepath.Join(t.TempDir(), b.Name(nil))
	must(t, os.WriteFile(path, buf.Bytes(), 0o600))
	return path
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
