// Package imageupdate finds out on the leader whether the tag of a running image has moved at its registry, reports
// that, and updates the workloads that ask for it. docs/design/image-updates.md describes it.
//
// An update is a change of one annotation of the pod template, which admission turns into digests in the pods. The
// fields that the user has written stay as they are. Pulling is package prefetch's affair, and rolling out the
// controllers'.
package imageupdate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/window"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// Annotation of a Deployment, StatefulSet or DaemonSet asks for newer images: "always", or in a window.
	Annotation = "rookery.io/image-updates"
)

// CheckAnnotation says what is wrong with the value of [Annotation]. It is nil for other keys.
func CheckAnnotation(key, value string) error {
	if key != Annotation {
		return nil
	}
	_, _, err := parsePolicy(value)
	return err
}

// parsePolicy reads a value of [Annotation]. An empty one asks for nothing.
func parsePolicy(value string) (w window.Window, asks bool, err error) {
	if value = strings.TrimSpace(value); value == "" || value == "never" {
		return w, false, nil
	}
	if w, err = window.Parse(value); err != nil {
		return w, false, fmt.Errorf(`%w, "always" or "never"`, err)
	}
	return w, true, nil
}

// Site is the images of all peers. Package site has one.
type Site interface {
	Survey(ctx context.Context, peer string, q facts.Question) []facts.Peer
	Pull(ctx context.Context, peer string, p facts.Pull) (facts.Image, error)
}

// Clients are of this peer's API.
type Clients struct {
	Typed   kubernetes.Interface
	Dynamic dynamic.Interface
}

// Config is what every peer needs. All fields are required.
type Config struct {
	Store raftstore.Store
	// Clients is called whenever they are needed, which on most clusters is never.
	Clients func() (Clients, error)
	Log     *slog.Logger
}

// Term is what the leader needs beside. All fields are required.
type Term struct {
	// Every is how often registries are asked. Zero is never.
	Every time.Duration
	Pods  func() ([]*corev1.Pod, error)
	Site  Site
	// Resolve asks a registry which image a tag has now, and returns its name by digest.
	Resolve func(ctx context.Context, ref string, pullSecrets []corev1.Secret) (string, error)
}

// Updater is one peer's part. Its methods may be called concurrently.
type Updater struct {
	cfg     Config
	leading atomic.Bool
}

// New has no other effect.
func New(cfg Config) *Updater { return &Updater{cfg: cfg} }

const (
	// tick is how late a window, an annotation or the end of a hold is noticed.
	tick = time.Minute
	// firstCheck is how long after an election registries are first asked. The time of a check is not stored, so that
	// an idle cluster writes nothing; a site that is switched on for a shift still gets its check.
	firstCheck = 15 * time.Minute
)

// Lead blocks until ctx, the term, ends.
func (u *Updater) Lead(ctx context.Context, term Term) error {
	u.leading.Store(true)
	defer u.leading.Store(false)
	pace := tick
	if term.Every > 0 {
		pace = min(tick, term.Every)
	}
	l := &leader{Config: u.cfg, Term: term, fetched: map[workload]fetch{}}
	due, said := time.Now().Add(min(firstCheck, term.Every)), ""
	for ticks := time.Tick(pace); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks:
		}
		all := term.Every > 0 && !time.Now().Before(due)
		if all {
			due = time.Now().Add(term.Every)
		}
		err := l.reconcile(ctx, all)
		if err != nil && err.Error() != said && !errors.Is(err, context.Canceled) { // once: an idle peer writes no log
			u.cfg.Log.Warn("look for newer images", "err", err)
		}
		said = fmt.Sprint(err)
	}
}
