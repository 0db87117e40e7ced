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

// The commands follow each other at once, so the log is asked for while it passes from the pod to its holder.
func TestAStoppedServiceShowsItsLogAndExitCode(t *testing.T) {
	t.Parallel()
	p := newProject(t, "stopped", map[string]string{"compose.yaml": `
services:
  app:
    image: localhost/busybox:1
    command: sh -c 'trap "echo bye; exit 7" TERM; echo hello; touch /tmp/up; sleep infinity & wait'
    tmpfs: /tmp
    healthcheck: {test: [CMD, test, -e, /tmp/up], interval: 1s}
`})
	p.must("up", "--no-start")
	if state := p.must("ps", "-a", "--format", "{{.State}}"); strings.TrimSpace(state) != "created" {
		t.Errorf("before its first start it is %q", state)
	}
	for _, want := range []string{"hello bye", "hello bye hello bye"} {
		p.must("up", "-d", "--wait")
		p.must("stop")
		for flags, want := range map[string]string{"": want, "--follow": want, "--tail 1": "bye", "--since 2999-01-01": ""} {
			log := p.must(append([]string{"logs", "--no-log-prefix"}, strings.Fields(flags)...)...)
			if got := strings.Join(strings.Fields(log), " "); got != want {
				t.Errorf("logs %s: %q, want %q", flags, got, want)
			}
		}
		if list := p.must("ps", "-a"); !strings.Contains(list, "Exited (7) ") {
			t.Errorf("ps has no exit code:\n%s", list)
		}
		if ids := strings.Fields(p.must("ps", "-aq")); len(ids) != 1 {
			t.Errorf("ps -aq: %v", ids)
		}
	}
}
