package plain

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A database writes its log and its table in one step. A reader must not get the table of a later step than the log.
func TestALiveDirectoryIsReadAtOneMomentOrNotAtAll(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(l *Live)
		writes  bool
		want    string
		failure string
	}{
		"a running database": {change: func(*Live) {}, writes: true, want: "frozen frozen"},
		"no pod":             {change: func(l *Live) { l.Freeze = nil }, want: "first first"},
		"a pod that starts":  {change: func(l *Live) { l.Freeze = nil }, writes: true, failure: "try again"},
		"no space, but idle": {change: func(l *Live) { l.Free = 0 }, want: "first first"},
		"no space":           {change: func(l *Live) { l.Free = 0 }, writes: true, failure: "to spare"},
		"a pod that cannot be frozen": {writes: true, failure: "stop its pod", change: func(l *Live) {
			l.Freeze = func(context.Context, string) (func() error, bool, error) { return nil, false, errors.New("busy") }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l, frozen := Live{Dir: t.TempDir(), Spool: filepath.Join(t.TempDir(), "spool"), Free: 1 << 30}, false
			commit := func(text string) error {
				return errors.Join(os.WriteFile(filepath.Join(l.Dir, "log"), []byte(text), 0o600),
					os.WriteFile(filepath.Join(l.Dir, "table"), []byte(text), 0o600))
			}
			l.Freeze = func(context.Context, string) (func() error, bool, error) {
				frozen = true
				return func() error { frozen = false; return nil }, true, commit("frozen")
			}
			if tt.change(&l); l.Free == 0 && sharesBlocks(l.Dir) {
				t.Skip("a copy takes no space on this file system")
			}
			if err := commit("first"); err != nil {
				t.Fatal(err)
			}
			var got string
			moments, err := Capture(t.Context(), []Live{l})
			if err != nil {
				t.Fatal(err)
			}
			err = moments[0].Visit(t.Context(), func(dir string, _ bool) error {
				log, err := os.ReadFile(filepath.Join(dir, "log"))
				if tt.writes {
					err = errors.Join(err, commit("later"))
				}
				if frozen {
					t.Error("the pod is frozen while the files are read")
				}
				table, unread := os.ReadFile(filepath.Join(dir, "table"))
				got = fmt.Sprintf("%s %s", log, table)
				return errors.Join(err, unread)
			})
			if tt.failure == "" && (err != nil || got != tt.want) || !strings.Contains(fmt.Sprint(err), tt.failure) {
				t.Errorf("read %q: %v", got, err)
			}
			if err := moments[0].Discard(); err != nil {
				t.Error(err)
			}
			if _, err := os.Stat(l.Spool); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the copy is left: %v", err)
			}
		})
	}
}

// The log and the table are in two volumes, and the database commits between the two reads.
func TestTwoLiveDirectoriesShareAMoment(t *testing.T) {
	for free, want := range map[int64]string{1 << 30: "first", 0: "changed while they were read"} {
		var group []Live
		commit := func(text string) {
			for _, l := range group {
				if err := os.WriteFile(filepath.Join(l.Dir, "file"), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		freeze := func(context.Context, string) (func() error, bool, error) {
			return func() error { return nil }, true, nil
		}
		for range 2 {
			group = append(group, Live{Dir: t.TempDir(), Spool: filepath.Join(t.TempDir(), "spool"), Free: free, Freeze: freeze})
		}
		if free == 0 && sharesBlocks(group[0].Dir) {
			continue
		}
		commit("first")
		moments, err := Capture(t.Context(), group)
		if err != nil {
			t.Fatal(err)
		}
		commit("later")
		var got []byte
		err = moments[1].Visit(t.Context(), func(dir string, _ bool) (err error) {
			got, err = os.ReadFile(filepath.Join(dir, "file"))
			return err
		})
		if !strings.Contains(fmt.Sprint(string(got), err), want) {
			t.Errorf("with %d bytes free, read %q: %v", free, got, err)
		}
	}
}
