package restore

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	goruntime "runtime"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
)

func fileWith(t *testing.T, state []byte) *bytes.Buffer {
	t.Helper()
	bundle, err := identitytest.New(t, "h1").Bundle(nil)
	must(t, err)
	b := backup.Backup{State: state}
	b.Identity, err = json.Marshal(bundle)
	must(t, err)
	var file bytes.Buffer
	must(t, b.Write(&file, nil))
	return &file
}

func TestReadStateKeepsOnlyWhatCanBeRestored(t *testing.T) {
	zeros := make([]byte, 1<<20)
	whole := backuptest.State(80, func(i int) (string, []byte) { return fmt.Sprintf("/k%03d", i), zeros })
	for name, tt := range map[string]struct {
		state  []byte
		memory int64
		want   string
	}{
		"no state":            {make([]byte, 80<<20), 1 << 30, "damaged"},
		"one key many times":  {backuptest.State(80, func(int) (string, []byte) { return "/k", zeros }), 1 << 30, "damaged"},
		"too much for here":   {whole, 100 << 20, "use a larger one"},
		"much behind its end": {append(backuptest.State(0, nil), make([]byte, 80<<20)...), 1 << 30, "<nil>"},
	} {
		file := fileWith(t, tt.state)
		var before, after goruntime.MemStats
		goruntime.ReadMemStats(&before)
		_, err := readState(&budget{file: file, memory: tt.memory}, Options{})
		goruntime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; !strings.Contains(fmt.Sprint(err), tt.want) || took >= 80<<20 {
			t.Errorf("%s: %v, want %q; it took %d MiB", name, err, tt.want, took>>20)
		}
	}
	if b, err := ReadState(fileWith(t, whole), Options{}); err != nil || !bytes.Equal(b.State, whole) {
		t.Errorf("a real state that compresses as well: %v", err)
	}
}

func TestVerifyKeepsLittleOfASmallFile(t *testing.T) {
	secrets := func(fill func([]byte)) []byte {
		return backuptest.State(20, func(i int) (string, []byte) {
			value := make([]byte, 1<<20)
			fill(value)
			return fmt.Sprintf("%sshop/s%03d", keyring.SecretsPrefix, i), append([]byte("k8s:enc:secretbox:v1:key:"), value...)
		})
	}
	if _, err := Read(t.Context(), fileWith(t, secrets(func([]byte) {})), Options{}); !strings.Contains(fmt.Sprint(err), errInflated.Error()) {
		t.Errorf("Secrets that are not encrypted as they say: %v", err)
	}
	if c, err := Read(t.Context(), fileWith(t, secrets(func(b []byte) { rand.Read(b) })), Options{}); err != nil || len(c.Locked) != 20 {
		t.Errorf("real ones: %v", err)
	}
}
