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
			err := l.Visit(t.Context(), func(dir string, _ bool) error {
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
			if _, err := os.Stat(l.Spool); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the copy is left: %v", err)
			}
		})
	}
}
