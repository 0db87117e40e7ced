package fence

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// folderSite is a peer without pods, and with one live folder.
type folderSite struct {
	site
	isolated            time.Duration
	unfenced, unmounted bool
}

func (s *folderSite) Isolate(until time.Duration) error { return s.with(func() { s.isolated = until }) }

func (s *folderSite) daemon() (l *Lease, stop func()) {
	ask := func(context.Context) (err error) {
		s.with(func() {
			if s.leaderless || !s.cut.IsZero() {
				err = errors.New("no answer")
			}
		})
		return err
	}
	l = New(Config{
		Renew: ask, Sync: ask, Changed: func() {}, Machine: s, Restarts: s, Log: slog.New(slog.DiscardHandler),
		Pods: func() Pods { return Pods{Known: true} },
		Silence: func() (d time.Duration) {
			s.with(func() {
				if !s.cut.IsZero() {
					d = time.Since(s.cut)
				}
			})
			return d
		},
		OwnsFolder: func(context.Context, Folder) (owns bool, _ error) {
			s.with(func() { owns = !s.replaced })
			return owns, nil
		},
		Folders: func() (all []Folder, known bool) {
			s.with(func() {
				if known = !s.starting; known && !s.unmounted {
					all = []Folder{{Name: "photos", Fenced: !s.unfenced}}
				}
			})
			return all, known
		},
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.Run(ctx) })
	return l, func() { cancel(); running.Wait() }
}

// state is what the guard makes of the folder.
func (s *folderSite) state() string {
	var paused []Folder
	o, _ := s.Order() // without one nothing is paused
	s.with(func() { paused = o.PausedFolders(s.isolated, s.Uptime()) })
	switch {
	case len(paused) == 0:
		return "writable"
	case paused[0].Outdated:
		return "outdated"
	}
	return "paused"
}

func TestFoldersPause(t *testing.T) {
	for name, story := range map[string]string{
		"a blink":                  "cut 1.4s writable heal 1m writable",
		"a short cut":              "cut 1.7s paused 3s heal 0.5s writable",
		"the switch is off":        "cut 1m paused heal 0.5s writable",
		"an election":              "elect 7s writable 4s paused",
		"a crash":                  "crash 7s writable 4s paused start 1s writable",
		"a restart while cut off":  "cut 1m crash start 5s paused",
		"a planned stop":           "term 1h writable",
		"no need of a lease":       "unfence 3s cut 1m writable",
		"a failover":               "cut 1m replace heal 0.5s outdated 1m outdated unmount 3s writable",
		"a failover, and no copy":  "cut 1m replace unfence 5s paused heal 0.5s outdated 1m outdated",
		"a failover, and a crash":  "cut 1m replace heal 1s crash start 1m outdated",
		"a shutdown while cut off": "cut 1m unmount 0.5s writable",
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playFolder(t, story) }) })
	}
}

func playFolder(t *testing.T, story string) {
	s := &folderSite{site: site{t: t}}
	s.booted = time.Now()
	l, stop := s.daemon()
	time.Sleep(5 * time.Second)
	changes := map[string]func(){
		"cut":     func() { s.cut = time.Now() },
		"heal":    func() { s.cut = time.Time{} },
		"elect":   func() { s.leaderless = true },
		"replace": func() { s.replaced = true },
		"unfence": func() { s.unfenced = true },
		"unmount": func() { s.unmounted = true },
	}
	for i, step := range strings.Fields(story) {
		synctest.Wait()
		switch d, err := time.ParseDuration(step); {
		case err == nil:
			time.Sleep(d)
		case changes[step] != nil:
			s.with(changes[step])
		case step == "crash":
			stop()
		case step == "term":
			stop()
			l.Restart(t.Context(), Time)
		case step == "start":
			s.with(func() { s.starting = true })
			l, stop = s.daemon()
		case s.state() != step:
			t.Errorf("step %d: the folder is %s, want %s", i, s.state(), step)
		}
	}
}
