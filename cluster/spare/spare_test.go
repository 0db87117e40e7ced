package spare

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestPutBack(t *testing.T) {
	then := time.Now().Add(-time.Hour)
	set := func(text string, at time.Time) func(string) error {
		return func(path string) error {
			return errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, at, at))
		}
	}
	for _, tt := range []struct {
		name             string
		happens          func(path string) error
		mended, restored string
	}{
		{"nothing", set("port: 1", then), "port: 1", "port: 1"},
		{"a bit flips", set("port: 3", then), "port: 1", "port: 1"},
		{"its end is lost", set("po", then), "port: 1", "port: 1"},
		{"somebody writes it", set("port: 3", time.Now()), "port: 3", "port: 1"},
		{"somebody deletes it", os.Remove, "", "port: 1"},
		{"another of that time takes its place", func(path string) error {
			return errors.Join(set("port: 3", then)(path+".new"), os.Rename(path+".new", path))
		}, "port: 3", "port: 1"},
		{"a bit of the copy flips", func(path string) error {
			data, err := os.ReadFile(path + ".spare")
			data[65+len(`[{"name":"file","data":"`)] ^= 1
			return errors.Join(err, os.WriteFile(path+".spare", data, 0o600))
		}, "port: 1", "port: 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			f := File(path + ".spare")
			if err := errors.Join(set("port: 1", then)(path), f.Keep("file", "absent", os.DevNull), tt.happens(path)); err != nil {
				t.Fatal(err)
			}
			after := func(step func() ([]string, error), want string) {
				t.Helper()
				before, _ := os.ReadFile(path) // missing is empty
				told, err := step()
				if now, _ := os.ReadFile(path); err != nil || string(now) != want || (len(told) > 0) != (string(before) != want) {
					t.Errorf("it has %q, want %q; told: %v, %v", now, want, told, err)
				}
			}
			after(f.Mend, tt.mended)
			after(f.Restore, tt.restored)
		})
	}
}
