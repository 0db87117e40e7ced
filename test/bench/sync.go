package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/gitserver"
	"github.com/rundigitalplatform/rookery/test/lab"
)

const (
	syncInterval = 5 * time.Second
	syncPushes   = 5
	syncName     = "followed"
	syncManifest = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web, push: "%d"}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: web, image: "localhost/busybox:1", command: [sleep, "100000"]}]
`
)

// following is a peer that follows a repository.
type following struct {
	*bench
	git    *gitserver.Server
	repo   *gitserver.Repository
	source string // its manifest
}

// follow serves an empty repository. Its Source is not applied yet.
func (b *bench) follow(ctx context.Context, interval time.Duration) (f following, err error) {
	f.bench = b
	if f.git, err = gitserver.Start(ctx, b.lab); err != nil {
		return f, err
	}
	if f.repo, err = f.git.Create(syncName); err != nil {
		return f, err
	}
	f.source, err = f.git.Source(syncName, delivery.Spec{
		Origin: delivery.Origin{Git: &delivery.Git{URL: f.repo.HTTPS}}, Interval: metav1.Duration{Duration: interval},
	})
	return f, err
}

// measureSync is what following a Git repository costs one peer with an audit log, and how soon a push starts a pod.
func measureSync(ctx context.Context, b *bench) (figures []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 1, Blank: true}, func(l *lab.Lab) (err error) {
		if err := l.Form(ctx, []string{"--audit-log", filepath.Join(l.HostDir("h1"), "audit.log")}, b.say, true); err != nil {
			return err
		}
		f, err := (&bench{bin: b.bin, lab: l, say: b.say}).follow(ctx, syncInterval)
		if err != nil {
			return err
		}
		if figures, err = f.atRest(ctx); err != nil {
			return err
		}
		seconds, err := f.timePushes(ctx)
		if err != nil {
			return err
		}
		figures = append(figures, figure{
			name: "sync/push-to-start", value: slices.Max(seconds), unit: "s", budget: syncInterval.Seconds() + 3,
			yardstick: fmt.Sprintf("interval %s; median %.2f", syncInterval, median(seconds)),
		})
		return nil
	})
	return figures, err
}

func (f following) apply(ctx context.Context, manifest string, flags ...string) error {
	path := filepath.Join(f.lab.HostDir("h1"), "manifest.yaml")
	if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
		return err
	}
	_, err := f.lab.Run(ctx, "h1", append([]string{"rookery", "apply", "-f", path}, flags...)...)
	return err
}

// atRest compares a peer that follows the Deployment with one to which it was applied by hand.
func (f following) atRest(ctx context.Context) ([]figure, error) {
	first := fmt.Sprintf(syncManifest, 0)
	allButTheSource := f.source[:strings.LastIndex(f.source, "---")]
	if err := errors.Join(f.apply(ctx, allButTheSource), f.apply(ctx, first, "--server-side", "-n", syncName)); err != nil {
		return nil, err
	}
	before, err := f.anonymous(ctx)
	if err != nil {
		return nil, err
	}
	commit, err := f.repo.Push("main", map[string]string{"web.yaml": first})
	if err := errors.Join(err, f.apply(ctx, f.source), f.reach(ctx, commit)); err != nil {
		return nil, err
	}
	after, err := f.anonymous(ctx)
	if err != nil {
		return nil, err
	}
	pids, err := f.daemons()
	if err != nil {
		return nil, err
	}
	requests := f.git.Requests.Load()
	written, cpu, err := f.during(ctx, pids, time.Minute) // the kernel adds what runs that have ended wrote
	if err == nil && f.git.Requests.Load() == requests {
		err = errors.New("the repository was not asked for a minute")
	}
	return []figure{
		{name: "sync/daemon-memory", value: after - before, unit: "MB", yardstick: fmt.Sprintf("without %.1f", before), budget: 2},
		{name: "sync/disk-writes", value: written, unit: "bytes/min", yardstick: "-", budget: 1},
		{name: "sync/daemon-cpu", value: cpu, unit: "% of a core", yardstick: "-"},
	}, err
}

// reach waits until a commit is the last good revision.
func (f following) reach(ctx context.Context, commit string) error {
	_, err := f.lab.Run(ctx, "h1", "rookery", "-n", delivery.SiteNamespace, "wait", "source/"+syncName, "--timeout=3m",
		"--for=jsonpath={.status.current.id}="+commit)
	if err != nil {
		state, unknown := f.lab.Run(ctx, "h1", "rookery", "sync", "show", syncName)
		return errors.Join(fmt.Errorf("%w%s", err, state), unknown)
	}
	return nil
}

// timePushes pushes just after the repository was asked, which is the worst moment.
func (f following) timePushes(ctx context.Context) (seconds []float64, err error) {
	api, err := f.lab.API()
	if err != nil {
		return nil, err
	}
	for push := 1; push <= syncPushes; push++ {
		for asked := f.git.Requests.Load(); f.git.Requests.Load() == asked; {
			if err := f.settle(ctx, 10*time.Millisecond); err != nil {
				return nil, err
			}
		}
		if err := f.settle(ctx, 100*time.Millisecond); err != nil { // for the answer
			return nil, err
		}
		commit, err := f.repo.Push("main", map[string]string{"web.yaml": fmt.Sprintf(syncManifest, push)})
		if err != nil {
			return nil, err
		}
		pushed := time.Now()
		err = poll.Retry(ctx, time.Minute, 20*time.Millisecond, func() error {
			pods, err := api.CoreV1().Pods(syncName).List(ctx, metav1.ListOptions{LabelSelector: fmt.Sprint("push=", push)})
			if err == nil && (len(pods.Items) == 0 || pods.Items[0].Status.Phase != corev1.PodRunning) {
				err = errors.New("the new pod does not run")
			}
			return err
		})
		seconds = append(seconds, time.Since(pushed).Seconds())
		if err := errors.Join(err, f.reach(ctx, commit)); err != nil {
			return nil, err
		}
	}
	return seconds, nil
}
