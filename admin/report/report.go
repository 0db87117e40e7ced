// Package report packs what is needed to understand a site from afar in one tar.gz, without its secrets. It asks one
// peer, as any client does, takes what it gets, and says in an index what is missing. cmd/rookery calls it.
package report

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/redact"
)

// Config is what [Collect] needs; all fields are required.
type Config struct {
	Cluster *rest.Config // an administrator's
	Version string       // of this program
	// Line makes one line of foreign text harmless for a terminal.
	Line func(string) string
	// Status is the status as `rookery status` prints it.
	Status func(adminapi.Status) (string, error)
}

// Report is the files of one, in memory. All are free of secrets.
type Report struct {
	cfg      Config
	made     time.Time
	status   adminapi.Status
	redactor *redact.Redactor
	// blind: the Secrets could not be read, so their values cannot be blanked.
	blind bool

	own     *adminapi.Client
	api     kubernetes.Interface
	dynamic dynamic.Interface
	kinds   discovery.DiscoveryInterface

	mu      sync.Mutex
	files   map[string][]byte
	missing []string
}

const (
	requestWait = 40 * time.Second // more than a peer waits for another
	atOnce      = 4                // requests: the peer may be a small board
)

// Collect asks for everything. It fails only if ctx ends or the peer gives no status.
func Collect(ctx context.Context, cfg Config) (*Report, error) {
	r := &Report{cfg: cfg, made: time.Now(), redactor: redact.New(), files: map[string][]byte{}}
	err := r.connect()
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if r.status, err = r.own.Status(ctx); err != nil {
		return nil, fmt.Errorf("ask for the status: %w\nA report needs a peer that runs. Without one, take `journalctl -u rookery` along", err)
	}
	if !r.status.Quorum {
		r.lacks("recent changes", fmt.Errorf("there is no quorum, so the objects are what %s last knew", r.status.Peer))
	}
	pods := r.objects(ctx) // first: it learns what to blank in all the rest
	r.summary()
	jobs := []func(){
		func() { r.fetch(ctx, "problems.json", "problems/history") },
		func() { r.usage(ctx) },
		func() { r.fetch(ctx, "volumes.json", "volumes") },
		func() { r.crashes(ctx) },
	}
	for _, p := range r.status.Peers {
		jobs = append(jobs, func() { r.peer(ctx, p.Name) })
	}
	each(jobs, func(job func()) { job() })
	r.podLogs(ctx, pods)
	return r, ctx.Err()
}

func (r *Report) connect() (err error) {
	cfg := rest.CopyConfig(r.cfg.Cluster)
	cfg.QPS, cfg.Timeout, cfg.WarningHandler = -1, requestWait, rest.NoWarnings{} // of deprecated kinds, and of the quorum
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return err
	}
	r.own = &adminapi.Client{Base: cfg.Host, HTTP: client}
	if r.api, err = kubernetes.NewForConfigAndClient(cfg, client); err != nil {
		return err
	}
	r.kinds = r.api.Discovery()
	r.dynamic, err = dynamic.NewForConfigAndClient(cfg, client)
	return err
}

// each calls f for all, a few at a time.
func each[T any](all []T, f func(T)) {
	var g errgroup.Group
	g.SetLimit(atOnce)
	for _, one := range all {
		g.Go(func() error { f(one); return nil })
	}
	_ = g.Wait() // none fails
}

// lacks notes for the index that something is not in the report.
func (r *Report) lacks(what string, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missing = append(r.missing, what+": "+why.Error())
}

func (r *Report) lacksPeers(what string, silent []adminapi.Silent) {
	for _, s := range silent {
		r.lacks(what+" of "+s.Peer, errors.New(s.Why))
	}
}

func (r *Report) put(name string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files[path.Clean("/" + r.cfg.Line(name))[1:]] = data
}

// harmless is text without secrets and terminal escapes.
func (r *Report) harmless(text string) string {
	var b strings.Builder
	for line := range strings.Lines(r.redactor.Text(text)) {
		b.WriteString(r.cfg.Line(strings.TrimRight(line, "\r\n")) + "\n")
	}
	return b.String()
}

func (r *Report) putText(name, text string) { r.put(name, []byte(r.harmless(text))) }

// putJSON adds a value, whose strings are redacted.
func (r *Report) putJSON(name string, v any, indent string) {
	var tree any
	data, err := json.Marshal(v)
	if err == nil {
		decoder := json.NewDecoder(strings.NewReader(string(data)))
		decoder.UseNumber()
		err = decoder.Decode(&tree)
	}
	if err == nil {
		data, err = JSON(r.redactor.Object(tree), indent)
	}
	if err != nil {
		r.lacks(name, err)
		return
	}
	r.put(name, data)
}

// fetch adds an answer of the peer as it is.
func (r *Report) fetch(ctx context.Context, name, path string) {
	var answer json.RawMessage
	if err := r.own.Get(ctx, path, &answer); err != nil {
		r.lacks(name, err)
		return
	}
	r.putJSON(name, answer, "  ")
}

func (r *Report) summary() {
	r.putJSON("status.json", r.status, "  ")
	if text, err := r.cfg.Status(r.status); err != nil {
		r.lacks("status.txt", err)
	} else {
		r.putText("status.txt", text)
	}
}

func (r *Report) usage(ctx context.Context) {
	u, err := r.own.Usage(ctx, adminapi.UsageQuery{})
	if err != nil {
		r.lacks("usage", err)
		return
	}
	r.lacksPeers("usage", u.Missing)
	r.putJSON("usage.json", u, "")
}

func (r *Report) crashes(ctx context.Context) {
	all, err := r.own.Crashes(ctx, adminapi.CrashQuery{Logs: !r.blind})
	if err != nil {
		r.lacks("crashes", err)
		return
	}
	r.lacksPeers("crashes", all.Missing)
	for i, c := range all.Items {
		if c.Log != "" {
			r.putText(fmt.Sprintf("crashes/%s_%s_%s.log", c.Namespace, c.Workload, c.ID), c.Log)
		}
		if all.Items[i].Log = ""; r.blind {
			all.Items[i].Message = redact.Hidden
		}
	}
	r.putJSON("crashes.json", all, "  ")
}

func (r *Report) peer(ctx context.Context, name string) {
	d, err := r.own.Diagnosis(ctx, name)
	if err != nil {
		r.lacks("log and configuration of "+name, err)
		return
	}
	if d.LogError != "" {
		r.lacks("log of "+name, errors.New(d.LogError))
	} else {
		r.putText("peers/"+name+"/rookery.log", d.Log)
	}
	r.putJSON("peers/"+name+"/configuration.json", d.Settings, "  ")
	r.putJSON("peers/"+name+"/versions.json", map[string]any{"versions": d.Versions, "clock": d.Clock, "logSource": d.LogSource}, "  ")
}
