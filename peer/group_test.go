package peer

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

func TestAPartThatEndsTakesTheRestDown(t *testing.T) {
	for want, ended := range map[string]error{"dns: no port": errors.New("no port"), "dns ended by itself": nil} {
		g := newGroup(t.Context())
		g.start("api", func(ctx context.Context) error { <-ctx.Done(); return nil })
		g.start("dns", func(context.Context) error { return ended })
		if err := g.Wait(); err == nil || err.Error() != want || g.await(nil) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestLeaderWorkIsBegunAgainUntilTheTermEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		term, cancel := context.WithTimeout(t.Context(), 2*again+again/2)
		defer cancel()
		tries := 0
		tend(term, slog.New(slog.DiscardHandler), "voters", func(context.Context) error { tries++; return errors.New("no") })
		if tries != 3 {
			t.Errorf("%d tries, want 3", tries)
		}
	})
}

func TestWhatIsNoBackupIsNotReadBack(t *testing.T) {
	store := blobstore.Directory(t.TempDir())
	file, atMost := (&backup.Backup{State: []byte("no state")}).Open(nil)
	defer file.Close()
	if err := store.Put(t.Context(), "backup", file, atMost); err != nil {
		t.Fatal(err)
	}
	if _, _, err := readBack(t.Context(), store, "backup", nil); err == nil {
		t.Error("it passes")
	}
}
