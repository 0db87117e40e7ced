package compose

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The service counts its starts in its layer and its log, and crashes at the first. It also deletes the image's tar.
func TestRestartsKeepTheLayer(t *testing.T) {
	labtest.Soak(t)
	t.Parallel()
	p := newProject(t, "layer", map[string]string{"compose.yaml": `
services:
  app:
    image: localhost/busybox:1
    init: true
    restart: always
    command: sh -c 'echo starting; echo -n x >>/starts; rm /bin/tar && exit 1; touch /run/up; exec sleep infinity'
    tmpfs: /run
`})
	for _, step := range []struct{ verbs, starts string }{
		{"up -d", "xx"}, {"restart", "xxx"}, {"stop; start", "xxxx"}, {"stop; up -d", "xxxxx"},
		{"stop; up -d --force-recreate", "xx"}, {"stop; down; up -d", "xx"},
	} {
		for verb := range strings.SplitSeq(step.verbs, ";") {
			p.must(strings.Fields(verb)...)
		}
		got := cluster.Must(t, p.host, "env", "-C", p.dir, "timeout", "120", "sh", "-c",
			"until rookery compose cp app:/run/up . && rookery compose cp app:/starts .; do sleep 0.2; done >/dev/null 2>&1; cat starts")
		if strings.TrimSpace(got) != step.starts {
			labtest.Lost(t, "after %s the layer has %q, want %q", step.verbs, got, step.starts)
			return
		}
		if log := p.must("logs"); strings.Count(log, "| starting") != len(step.starts) {
			t.Errorf("after %s the log is %q, want %d starts", step.verbs, log, len(step.starts))
		}
	}
}
