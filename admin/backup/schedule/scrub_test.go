package schedule

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

const day = 24 * time.Hour

// shelf is a store in memory, with the test's clock.
type shelf struct {
	mu           sync.Mutex
	files        map[string][]byte
	at           map[string]time.Time
	list, get    error
	badSectorsIn string
}

func (s *shelf) do(f func()) { s.mu.Lock(); defer s.mu.Unlock(); f() }

func (s *shelf) Put(_ context.Context, name string, r io.Reader, _ int64) error {
	data, err := io.ReadAll(r)
	s.do(func() { s.files[name], s.at[name] = data, time.Now() })
	return err
}

func (s *shelf) Get(_ context.Context, name string) (file io.ReadCloser, err error) {
	s.do(func() {
		if file, err = io.NopCloser(bytes.NewReader(slices.Clone(s.files[name]))), s.get; name == s.badSectorsIn {
			file = io.NopCloser(iotest.ErrReader(errors.New("input/output error")))
		}
	})
	return file, err
}

func (s *shelf) List(context.Context) (all []blobstore.File, err error) {
	s.do(func() {
		for _, name := range slices.Sorted(maps.Keys(s.files)) {
			all = append(all, blobstore.File{Name: name, Bytes: int64(len(s.files[name])), At: s.at[name]})
		}
		err = s.list
	})
	return all, err
}

func (s *shelf) Remove(_ context.Context, name string) error {
	s.do(func() { delete(s.files, name) })
	return nil
}

// site makes a backup a day with a public key, keeps three, and has three.
type site struct {
	*shelf
	*Scheduler
	t     *testing.T
	taker *taker
}

func newSite(t *testing.T) *site {
	s := &site{shelf: &shelf{files: map[string][]byte{}, at: map[string]time.Time{}}, t: t, taker: &taker{}}
	s.Scheduler = newScheduler(t, s.taker)
	s.cfg.Settings = Settings{To: "s3://backups", Store: s.shelf, Every: day, Keep: 3, Key: s.cfg.Settings.Key}
	s.leadFor(2*day + time.Hour)
	return s
}

// leadFor is the term of a new leader.
func (s *site) leadFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	defer cancel()
	New(s.cfg).run(ctx)
}

func nameOf(minute int) string {
	return fmt.Sprintf("rookery-ab-20260101-00%02d00-scheduled.tar.zst.age", minute)
}

// state is the minutes of the backups that are there, with a ! for a marker.
func (s *site) state() string {
	var all []string
	for minute := range 60 {
		if _, there := s.files[nameOf(minute)]; there {
			all = append(all, fmt.Sprint(minute))
		}
		if _, marked := s.files[backup.DamageMarker(nameOf(minute))]; marked {
			all = append(all, "!")
		}
	}
	return strings.Join(all, " ")
}

func (s *site) want(state, problem string) {
	s.t.Helper()
	found := ""
	for _, p := range s.Problems() {
		if p.ID != "backup/schedule" {
			found += p.What
		}
	}
	if s.state() != state || !strings.Contains(found, problem) || problem == "" && found != "" {
		s.t.Errorf("there is %q, want %q; the problem is %q, want %q", s.state(), state, found, problem)
	}
}

func TestReadingBack(t *testing.T) {
	rot := func(s *site, minutes ...int) {
		for _, minute := range minutes {
			s.files[nameOf(minute)][300]++
		}
	}
	touch := func(s *site, minute int) { s.at[nameOf(minute)] = time.Now() }
	for name, test := range map[string]func(*site){
		"nothing is wrong": func(s *site) {
			s.leadFor(10 * day)
			s.want("11 12 13", "")
		},
		"silent rot is found in the middle of a backup's life, and that one goes first": func(s *site) {
			rot(s, 2)
			s.leadFor(10 * time.Hour)
			s.want("1 2 3", "")
			s.leadFor(2 * time.Hour)
			s.want("1 2 ! 3", "is damaged (its checksum has changed)")
			s.leadFor(12 * time.Hour)
			s.want("1 3 4", "is damaged")
			s.leadFor(8 * day)
			s.want("10 11 12", "")
		},
		"a damaged newest one is replaced at once, and a person ends the problem": func(s *site) {
			s.cfg.Settings.Keep = 9
			s.files[nameOf(3)] = nil
			s.leadFor(time.Minute)
			s.want("1 2 3 ! 4", "it has 0 bytes")
			delete(s.files, nameOf(3))
			s.cfg.Settings.Request = "now"
			s.leadFor(time.Minute)
			s.want("1 2 4 5", "")
		},
		"the last good one stays while there is no new one": func(s *site) {
			s.files[nameOf(2)], s.files[nameOf(3)] = nil, nil
			s.cfg.Settings.Keep, s.taker.volumes = 1, []backup.Volume{{Name: "pv", Lacks: "h3 is away"}}
			s.leadFor(day + time.Minute)
			s.want("1 2 ! 3 ! 4 5", "and 1 more")
		},
		"all are gone": func(s *site) {
			clear(s.files)
			s.taker.island = true
			s.leadFor(time.Minute)
			s.want("", "has vanished, and 2 more are or were as well; no good backup is left")
		},
		"one that is put back is good again": func(s *site) {
			rot(s, 2)
			touch(s, 2)
			s.leadFor(time.Minute)
			s.want("1 2 ! 3", "is damaged")
			s.files[nameOf(2)][300]--
			touch(s, 2)
			s.leadFor(time.Minute)
			s.want("1 2 3", "")
		},
		"bad sectors": func(s *site) {
			s.badSectorsIn = nameOf(2)
			touch(s, 2)
			s.leadFor(15 * time.Minute)
			s.want("1 2 3", "")
			s.leadFor(10 * time.Minute)
			s.want("1 2 ! 3", "cannot be read (input/output error)")
		},
		"unreachable": func(s *site) {
			s.list, s.get = errors.New("no route"), errors.New("no route")
			s.leadFor(5 * day)
			s.want("1 2 3", "")
		},
		"write-only": func(s *site) {
			s.get = fs.ErrPermission
			s.leadFor(5 * day)
			s.want("6 7 8", "")
		},
		"another destination, and another leader's retention, lose nothing": func(s *site) {
			s.cfg.Settings.Keep = 2
			delete(s.files, nameOf(1))
			s.leadFor(time.Minute)
			s.want("2 3", "")
			clear(s.files)
			s.cfg.Settings.To = "s3://other"
			s.leadFor(time.Minute)
			s.want("4", "")
		},
		"a manual one is checked by its own checksums, and may be deleted": func(s *site) {
			var file bytes.Buffer
			b := backup.Backup{Info: backup.Info{Cluster: "ab"}, State: []byte(rand.Text())}
			if err := b.Write(&file, nil); err != nil {
				s.t.Fatal(err)
			}
			s.files[b.Name(nil)] = file.Bytes()
			s.files["rookery-ab-cut.tar.zst"] = file.Bytes()[:file.Len()-1]
			s.leadFor(time.Hour)
			if got, err := Damaged(s.cfg.Store); err != nil || len(got) != 1 || got["rookery-ab-cut.tar.zst"] == "" {
				s.t.Errorf("damaged: %v, %v", got, err)
			}
			delete(s.files, b.Name(nil))
			delete(s.files, "rookery-ab-cut.tar.zst")
			s.leadFor(time.Hour)
			s.want("1 2 3", "")
		},
		"restic's parts are read in turn, and damage stops retention": func(s *site) {
			var read []int
			var fault error
			s.cfg.Restic, s.cfg.Settings.Restic.Address = &repository{}, "/restic"
			s.cfg.ReadRestic = func(ctx context.Context, p restic.Part) error {
				if read = append(read, p.N); p.N == 2 { // it takes for ever
					<-ctx.Done()
					return ctx.Err()
				}
				return fault
			}
			s.leadFor(3 * day)
			s.want("4 5 6", "")
			fault = restic.ErrDamaged
			s.leadFor(2 * day)
			s.want("5 6 7 8", "the restic repository is damaged")
			fault = nil
			s.leadFor(2 * day)
			s.want("8 9 10", "")
			if !slices.Equal(read, []int{1, 2, 3, 4, 4, 4, 5}) {
				s.t.Errorf("it has read the parts %v", read)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newSite(t)) }) })
	}
}

func TestReadingIsPacedAndGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		n, err := io.Copy(io.Discard, &paced{ctx: ctx, r: rand.Reader, rate: 1 << 20})
		if !errors.Is(err, context.DeadlineExceeded) || n < 19<<20/10 || n > 21<<20/10 {
			t.Errorf("it has read %d bytes: %v", n, err)
		}
	})
}
