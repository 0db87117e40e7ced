// Package journaltest writes a mirror's journal for the tests of those who read one.
package journaltest

import (
	"errors"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal"
)

// Write leaves a journal in dir, in which a volume gets a file with some text after a snapshot.
func Write(t *testing.T, dir, volume, snapshot, file, text string) {
	t.Helper()
	store := journal.NewStore(journal.Space{Journal: func(string) (int64, error) { return math.MaxInt64, nil }})
	if err := store.Attach(dir); err != nil {
		t.Fatal(err)
	}
	mark, err := journal.JSON(journal.KindMark, journal.Heads{volume: {Epoch: 1, Snapshot: snapshot}})
	if err != nil {
		t.Fatal(err)
	}
	attr := journal.Attr{Mode: unix.S_IFREG | 0o600, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	create := journal.Change{Op: journal.Create, Volume: volume, Path: file, Attr: attr}
	write := journal.Change{Op: journal.Write, Volume: volume, Path: file, Attr: attr, Data: []byte(text)}
	primary, mirror := net.Pipe()
	go func() {
		_, _ = primary.Write(slices.Concat([]byte(mark), create.Append(nil), write.Append(nil))) // the session fails with it
		primary.Close()
	}()
	if err := store.Receive(mirror, dir, []string{volume}, func() error { return nil }); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
}
