package supervise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a peer called h1, whose program is a shell script. That has appended its Job to the file jobs.
type site struct {
	*Supervisor
	t       *testing.T
	scratch string
	patches chan string
}

func newSite(t *testing.T, script string) *site {
	s := &site{t: t, scratch: t.TempDir(), patches: make(chan string, 100)}
	program := filepath.Join(s.scratch, "program")
	script = fmt.Sprintf("#!/bin/sh\ncd %s\nread -r job\necho \"$job\" >>jobs\n%s\n", s.scratch, script)
	must(t, os.WriteFile(program, []byte(script), 0o700))
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		s.patches <- fmt.Sprintln(r.URL.Path, string(body), err)
	}))
	t.Cleanup(api.Close)
	client, err := rest.RESTClientFor(&rest.Config{Host: api.URL, ContentConfig: rest.ContentConfig{
		GroupVersion: &schema.GroupVersion{Version: "v1"}, NegotiatedSerializer: serializer.NewCodecFactory(runtime.NewScheme()),
	}})
	must(t, err)
	s.Supervisor = New(Config{
		Self: "h1", Store: raftstore.NewMemory(), API: client, Dir: filepath.Join(s.scratch, "sources"),
		Program:    func() (string, error) { return program, nil },
		Kubeconfig: func(user string, _ time.Duration) ([]byte, error) { return []byte(user), nil },
		Log:        slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	return s
}

// start runs Lead and Tidy until the function that it returns is called.
func (s *site) start() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	for _, run := range []func(context.Context) error{s.Lead, s.Tidy} {
		work.Go(func() {
			if err := run(ctx); err != nil {
				s.t.Error(err)
			}
		})
	}
	end = func() { cancel(); work.Wait() }
	s.t.Cleanup(end)
	return end
}

func (s *site) put(name, metadata, spec string) {
	value, err := yaml.YAMLToJSON(fmt.Appendf(nil,
		"{metadata: {namespace: kube-system, name: %s, uid: uid-%[1]s, %s}, spec: {serviceAccountName: a, %s}}", name, metadata, spec))
	must(s.t, err)
	s.write(raftstore.Op{Kind: raftstore.Put, Key: prefix + "kube-system/" + name, Value: value, If: raftstore.Any})
}

func (s *site) write(op raftstore.Op) {
	_, err := s.cfg.Store.Txn(s.t.Context(), raftstore.Txn{op})
	must(s.t, err)
}

// jobs waits until there were so many.
func (s *site) jobs(n int) (all []delivery.Job) {
	s.t.Helper()
	poll.NoError(s.t, patience, func() error {
		text, err := os.ReadFile(filepath.Join(s.scratch, "jobs"))
		if got := strings.Count(string(text), "\n"); err != nil || got < n {
			return fmt.Errorf("%d runs of %d: %v", got, n, err)
		}
		all = make([]delivery.Job, n)
		for i := range all {
			must(s.t, json.Unmarshal([]byte(strings.Split(string(text), "\n")[i]), &all[i]))
		}
		return nil
	})
	return all
}

func gone(path string) func() bool {
	return func() bool { _, err := os.Stat(path); return os.IsNotExist(err) }
}

func TestAnEditOrARequestStartsARun(t *testing.T) {
	privileged.Require(t)
	s := newSite(t, `echo '{"Again": 3600000000000, "Memo": "bWVtbw=="}'`)
	s.put("site", "generation: 1", "bundle: {}")
	s.start()
	s.jobs(1)
	s.put("site", "generation: 2", "bundle: {}")
	s.jobs(2)
	s.put("site", "generation: 2, annotations: {a: b}", "bundle: {}")
	jobs := s.jobs(3)
	if jobs[0].Memo != nil || string(jobs[2].Memo) != "memo" || string(jobs[0].Kubeconfig) != delivery.JobUser {
		t.Errorf("the jobs are %+v", jobs)
	}
	s.put("site", "generation: 2, annotations: {a: b}, labels: {c: d}", "bundle: {}")
	s.put("other", "", "bundle: {}")
	if name := s.jobs(4)[3].Name; name != "other" {
		t.Errorf("%s has run for a label", name)
	}
}

func TestARunEndsWithItsSourceAndItsTerm(t *testing.T) {
	privileged.Require(t)
	s := newSite(t, `echo $$ >>pids; exec sleep 1000`)
	s.put("a", "", "bundle: {}")
	end := s.start()
	process := func(n int) (path string) {
		poll.Until(t, patience, "the run's process", func() bool {
			text, _ := os.ReadFile(filepath.Join(s.scratch, "pids"))
			if pids := strings.Fields(string(text)); len(pids) > n {
				path = "/proc/" + pids[n]
			}
			return path != ""
		})
		return path
	}
	first := process(0)
	s.put("b", "", "bundle: {}")
	second := process(1)
	s.write(raftstore.Op{Kind: raftstore.Delete, Key: prefix + "kube-system/a", If: raftstore.Any})
	poll.Until(t, patience, "the end of the deleted Source's run", gone(first))
	poll.Until(t, patience, "the removal of its directory", gone(s.jobs(1)[0].Dir))
	if gone(second)() || gone(s.jobs(2)[1].Dir)() {
		t.Error("the other Source has lost its run or its directory")
	}
	if end(); !gone(second)() {
		t.Error("a run has outlived the term")
	}
}

func TestRunsThatFailAreReported(t *testing.T) {
	privileged.Require(t)
	s := newSite(t, `printf 'panic: boom\n\ngoroutine 1\n' >&2; exit 2`)
	s.put("crashes", "", "bundle: {}")
	s.put("unreadable", "", "bundle: {}, interval: 1d")
	s.start()
	var reports string
	poll.Until(t, patience, "two reports", func() bool {
		select {
		case patch := <-s.patches:
			reports += patch
		default:
		}
		return strings.Contains(reports, "crashes/status") && strings.Contains(reports, "unreadable/status")
	})
	for _, want := range []string{`"step":"Run"`, `"status":"False"`, "on h1 has crashed: panic: boom", "its spec cannot be read"} {
		if !strings.Contains(reports, want) {
			t.Errorf("%s is missing in %s", want, reports)
		}
	}
}

func TestRelay(t *testing.T) {
	var log strings.Builder
	r := &relay{log: slog.New(slog.NewTextHandler(&log, nil))}
	for _, part := range []string{
		`{"level":"WARN","msg":"undoing","rev`, `ision":"a"}` + "\n" + strings.Repeat("x", 2*maxLine) + "\n",
		`{"level":"ERROR","msg":"` + delivery.JobFailed + `","err":"no quorum"}` + "\n",
	} {
		fmt.Fprint(r, part)
	}
	if err := r.explain("h1", io.EOF); err.Error() != "no quorum" || !strings.HasSuffix(log.String(), "level=WARN msg=undoing revision=a\n") {
		t.Errorf("%v; the log has %q", err, log.String())
	}
}

func TestTheDaemonsCredentialsStayOut(t *testing.T) {
	got := environment([]string{"https_proxy=a", "AWS_SECRET_ACCESS_KEY=b", "HOME=/root", "TZ=UTC"})
	if fmt.Sprint(got) != "[TMPDIR=/tmp https_proxy=a TZ=UTC]" {
		t.Errorf("got %q", got)
	}
}

func TestASuspendedSourceSaysWhy(t *testing.T) {
	s := newSite(t, `echo '{}'`)
	s.cfg.Suspended = errors.New("this is a rehearsal")
	s.put("site", "", "bundle: {}")
	s.start()
	if patch := <-s.patches; !strings.Contains(patch, "this is a rehearsal") || !gone(filepath.Join(s.scratch, "jobs"))() {
		t.Errorf("the program has run, or the status is %s", patch)
	}
}
