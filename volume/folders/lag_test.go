package folders

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

func TestWhichFilesAreMounted(t *testing.T) {
	for events, want := range map[string]bool{
		"write write write":            false,
		"write write write write":      true,
		"write write edit write write": false,
		"write write 1m write write":   false,
		"write write write write 20s":  true,
		"write write write write 1m":   false,
		"large edit":                   false,
		"large write 1m":               true,
		"large write 2m":               false,
		"database 9h":                  true,
	} {
		l, f, now := lag{}, fileops.File{}, time.Now()
		for _, event := range strings.Fields(events) {
			pause, _ := time.ParseDuration(event)
			switch now = now.Add(time.Second + pause); event {
			case "write":
				f.Modified = now
			case "edit":
				f.Modified, f.Stamp = now, now.String()
			case "large":
				f.Size = 20 << 20
			case "database":
				l.database = true
			}
			l.saw(f, event == "write", now)
		}
		if l.needsMount() != want {
			t.Errorf("%s: mounted is %t", events, !want)
		}
	}
}
