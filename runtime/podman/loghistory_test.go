package podman

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containers/podman/v4/libpod/define"

	"github.com/rundigitalplatform/rookery/runtime"
)

func logRecord(second int64, rest string) string {
	return fmt.Sprintf("%s stdout %s", time.Unix(second, 0).UTC().Format(runtime.LogTime), rest)
}

// ranAt is a container that was created at that second, and has this log.
func ranAt(t *testing.T, second int64, log string) *inspection {
	c := &inspection{}
	c.StaticDir, c.Created = t.TempDir(), time.Unix(second, 0)
	c.HostConfig = &define.InspectContainerHostConfig{
		LogConfig: &define.InspectLogConfig{Type: logDriver, Path: filepath.Join(c.StaticDir, "ctr.log")},
	}
	if err := os.WriteFile(c.logPath(), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func printed(t *testing.T, c *inspection, opts runtime.LogOptions) string {
	var out strings.Builder
	reader, err := openLog(c, opts, &out, &out)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.end()
	if err := reader.readEarlier(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if err := reader.read(t.Context()); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(out.String(), "\n", " ")
}

func TestLogsOfEarlierRuns(t *testing.T) {
	holder := ranAt(t, 25, "")
	holder.HostConfig.LogConfig = &define.InspectLogConfig{Type: "journald"}
	runs := []*inspection{
		ranAt(t, 10, logRecord(11, "F a\n")+logRecord(12, "P open\n")),
		ranAt(t, 20, logRecord(21, "F b\n")+logRecord(22, "F tor")),
		holder,
		ranAt(t, 30, logRecord(31, "F c\n")+logRecord(32, "F d\n")),
	}
	for i, to := range runs[1:] {
		if err := passLogs(runs[i], to, historyLimits{total: keptLogs.total}); err != nil {
			t.Fatal(err)
		}
	}
	ever := time.Unix(0, 0)
	for _, c := range []struct {
		opts runtime.LogOptions
		want string
	}{
		{runtime.LogOptions{}, "c d "},
		{runtime.LogOptions{Since: ever}, "a open b c d "},
		{runtime.LogOptions{Since: time.Unix(13, 0)}, "b c d "},
		{runtime.LogOptions{Since: time.Unix(32, 0)}, "d "},
		{runtime.LogOptions{Since: ever, Tail: new(int64(0))}, ""},
		{runtime.LogOptions{Since: ever, Tail: new(int64(2))}, "c d "},
		{runtime.LogOptions{Since: ever, Tail: new(int64(4))}, "open b c d "},
		{runtime.LogOptions{Since: ever, Tail: new(int64(99))}, "a open b c d "},
	} {
		if got := printed(t, runs[3], c.opts); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.opts, got, c.want)
		}
	}
}

// A run writes one record for each letter. Each passing on is interrupted once, while it copies.
func TestAHistoryDropsOnlyItsOldestLines(t *testing.T) {
	record := int64(len(logRecord(1, "F a\n")))
	limits, ever := historyLimits{total: 4*record + 10, small: 2 * record}, runtime.LogOptions{Since: time.Unix(0, 0)}
	last := ranAt(t, 100, "")
	for _, step := range []struct {
		run, want string
		files     int
	}{
		{"a", "a ", 1}, {"b", "a b ", 1}, {"c", "a b c ", 1}, {"defg", "a b c d e f g ", 2}, {"", "c f g ", 1},
		{"", "c f g ", 2}, {"h", "c f g h ", 2},
	} {
		log := ""
		for _, letter := range step.run {
			log += logRecord(1, "F "+string(letter)+"\n")
		}
		next, before := ranAt(t, 100, log), printed(t, last, ever)
		if err := errors.Join(passLogs(last, next, limits), os.Truncate(historyFile(next, 0), 9), passLogs(last, next, limits)); err != nil {
			t.Fatal(err)
		}
		if got := printed(t, last, ever); got != before {
			t.Errorf("before %q: the ended container had %q, and now has %q", step.run, before, got)
		}
		if err := os.RemoveAll(last.StaticDir); err != nil {
			t.Fatal(err)
		}
		files, err := historyOf(next)
		if got := printed(t, next, ever); err != nil || got != step.want || len(files) != step.files {
			t.Errorf("with %q: got %q in %d files (%v), want %q in %d", step.run, got, len(files), err, step.want, step.files)
		}
		last = next
	}
}
