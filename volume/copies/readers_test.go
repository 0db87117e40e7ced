package copies

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/session"
)

func TestASessionReadsAGroupAtOneMoment(t *testing.T) {
	for _, peer := range []string{"a", "plain"} {
		s, dirs := newSite(t, peer), map[string]string{}
		for _, name := range []string{"data", "log"} {
			s.create(name, map[string]string{volume.HomeAnnotation: peer})
		}
		for _, name := range []string{"data", "log"} {
			dirs[name] = s.open(peer, name)
		}
		c := s.peer(peer).Copier
		c.mu.Lock()
		c.cfg.Users = func() ([]User, bool) {
			return []User{{Namespace: "shop", Name: "db-0", Claims: []string{"data", "log"}, Running: true}}, true
		}
		c.mu.Unlock()
		c.Changed()
		s.eventually("the volumes are a group", func() bool { return len(s.record().Group) > 0 })
		for _, step := range []struct{ written, session, volume, want string }{
			{"1", "night", "data", "1"}, {"2", "", "log", "2"}, {"3", "night", "log", "1"},
		} {
			for _, dir := range dirs {
				s.must(os.WriteFile(filepath.Join(dir, "file"), []byte(step.written), 0o600))
			}
			dir, done, err := s.peer(peer).Snapshot(session.With(t.Context(), step.session), step.volume)
			s.must(err)
			text, err := os.ReadFile(filepath.Join(dir, "file"))
			if err := errors.Join(err, done()); err != nil || string(text) != step.want {
				t.Errorf("on %s, %+v reads %q: %v", peer, step, text, err)
			}
		}
		store, _ := s.peer(peer).Opened()
		left, err := store.List()
		if err != nil || slices.ContainsFunc(left, func(name string) bool { return strings.HasPrefix(name, readPrefix) }) {
			t.Errorf("%s has %q: %v", peer, left, err)
		}
	}
}
