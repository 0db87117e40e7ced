package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab"
)

const (
	// memoryBudget is in MB, for all that the leader's machine runs for Rookery.
	memoryBudget = 90
	// sourceBudget replaces it once there are a Source and volumes, and busyBudget after the busy period. Both are the
	// figures of docs/design/budgets.md with a margin.
	sourceBudget, busyBudget = 100, 120
	// samplePods of the sample and one of a StatefulSet, for which the fencing guard runs, are the ten of each machine.
	samplePods = 9
	// restAfterWork is longer than the watch history is kept, and than Podman waits between two garbage collections.
	restAfterWork = 200 * time.Second
)

// statefulSet takes further fields of its spec, and of its container.
const statefulSet = `{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "fenced", "namespace": "hello"},
"spec": {%s"replicas": 3, "podManagementPolicy": "Parallel", "selector": {"matchLabels": {"app": "fenced"}}, "template": {
  "metadata": {"labels": {"app": "fenced"}},
  "spec": {"containers": [{%s"name": "hello", "image": "localhost/hello:1", "args": ["serve"]}],
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
      {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "fenced"}}}]}}}}}}`

// measureMemory is the memory of the leader's machine with ten idle pods: on a new cluster, with a Source, volumes and a
// checkpoint, after the leader before it has crashed, and after a busy period. BENCH_BUSY is the length of that;
// BENCH_PROFILES names a directory for the daemon's heap profiles.
func measureMemory(ctx context.Context, b *bench) (figures []figure, err error) {
	busy, err := time.ParseDuration(cmp.Or(os.Getenv("BENCH_BUSY"), "15m"))
	if err != nil {
		return nil, fmt.Errorf("BENCH_BUSY: %w", err)
	}
	err = b.inLab(ctx, lab.Options{Peers: 3, Accounted: true}, func(l *lab.Lab) error {
		own := &bench{bin: b.bin, lab: l, say: b.say}
		for _, stage := range []struct {
			name   string
			work   func(context.Context) error
			rest   time.Duration
			budget float64
		}{
			{"new", own.applyTenEach, lab.CalmDown, memoryBudget},
			{"source", own.followWithVolumes, restAfterWork, sourceBudget},
			{"failover", own.crashLeader, restAfterWork, sourceBudget},
			{"busy", func(ctx context.Context) error { return own.keepBusy(ctx, busy) }, restAfterWork, busyBudget},
		} {
			if err := stage.work(ctx); err != nil {
				return fmt.Errorf("%s: %w", stage.name, err)
			}
			if err := errors.Join(own.evenOut(ctx), own.settle(ctx, stage.rest)); err != nil {
				return fmt.Errorf("%s: %w", stage.name, err)
			}
			measured, err := own.footprint(ctx, stage.name, stage.budget)
			if err != nil {
				return fmt.Errorf("%s: %w", stage.name, err)
			}
			figures = append(figures, measured...)
		}
		return nil
	})
	return figures, err
}

func (b *bench) applyTenEach(ctx context.Context) error {
	if err := errors.Join(b.applySample(ctx), b.scale(ctx, 3*samplePods)); err != nil {
		return err
	}
	_, err := b.lab.Run(ctx, "h1", "sh", "-c", `echo "$0" | rookery apply -f -`, fmt.Sprintf(statefulSet, "", ""))
	return err
}

// followWithVolumes replaces the StatefulSet by one with replicated volumes. A Source applies it and updates it once,
// which leaves a checkpoint.
func (b *bench) followWithVolumes(ctx context.Context) error {
	const claims = `"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"storageClassName": "replicated",
  "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Mi"}}}}], `
	const container = `"volumeMounts": [{"name": "data", "mountPath": "/data"}], "env": [{"name": "VERSION", "value": "%d"}], `
	if _, err := b.lab.Run(ctx, "h1", "rookery", "-n", "hello", "delete", "statefulset/fenced", "--cascade=foreground"); err != nil {
		return err
	}
	f, err := b.follow(ctx, time.Minute)
	if err != nil {
		return err
	}
	for version := range 2 {
		manifest := fmt.Sprintf(statefulSet, claims, fmt.Sprintf(container, version))
		commit, err := f.repo.Push("main", map[string]string{"fenced.yaml": manifest})
		if err := errors.Join(err, f.apply(ctx, f.source), f.reach(ctx, commit)); err != nil {
			return err
		}
	}
	taken, err := b.lab.Run(ctx, "h1", "rookery", "-n", "hello", "get", "checkpoints", "-o", "jsonpath={..takenAt}")
	if err == nil && taken == "" {
		err = errors.New("the update has left no checkpoint")
	}
	return err
}

// crashLeader takes the power from the leader's machine until its pods run elsewhere.
func (b *bench) crashLeader(ctx context.Context) error {
	lost, err := b.leader(ctx)
	if err != nil {
		return err
	}
	if err := b.lab.Crash(ctx, lost); err != nil {
		return err
	}
	other := map[bool]string{true: "h2", false: "h1"}[lost == "h1"]
	err = b.until(ctx, 5*time.Minute, func() error {
		ready, _, err := b.ready(ctx, other, lost)
		if err == nil && ready < 3*samplePods {
			err = fmt.Errorf("%d pods are Ready elsewhere", ready)
		}
		return err
	})
	return errors.Join(err, b.lab.Start(ctx, lost))
}

// evenOut deletes pods of the sample from the peers that have too many, until each has ten that are Ready.
func (b *bench) evenOut(ctx context.Context) error {
	leader, err := b.leader(ctx) // a peer that has just returned may answer from its old state
	if err != nil {
		return err
	}
	api, err := b.lab.APIOn(leader)
	if err != nil {
		return err
	}
	return b.until(ctx, 10*time.Minute, func() error {
		pods := api.CoreV1().Pods("hello")
		list, err := pods.List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		if all := 3 * (samplePods + 1); len(list.Items) != all {
			return fmt.Errorf("there are %d pods, not %d", len(list.Items), all)
		}
		if i := slices.IndexFunc(list.Items, unsettled); i >= 0 {
			return fmt.Errorf("pod %s is not Ready", list.Items[i].Name)
		}
		has := map[string]int{}
		for _, pod := range list.Items {
			if pod.Labels["app"] != "hello" {
				continue
			}
			if has[pod.Spec.NodeName]++; has[pod.Spec.NodeName] > samplePods {
				surplus := fmt.Errorf("%s has too many pods", pod.Spec.NodeName)
				err = errors.Join(err, surplus, pods.Delete(ctx, pod.Name, metav1.DeleteOptions{}))
			}
		}
		return err
	})
}

// footprint has the leader's figures, and tells the parts of each peer's.
func (b *bench) footprint(ctx context.Context, stage string, budget float64) (figures []figure, err error) {
	leader, err := b.leader(ctx)
	if err != nil {
		return nil, err
	}
	var others int64
	for _, h := range b.lab.Peers() {
		f, err := b.lab.Footprint(ctx, h.Name)
		if err != nil {
			return nil, err
		}
		var parts []string
		for _, role := range slices.Sorted(maps.Keys(f.Anonymous)) {
			parts = append(parts, fmt.Sprintf("%s %.1f", role, megabytes(f.Anonymous[role])))
		}
		b.say(fmt.Sprintf("%s, %s (%s leads): %.1f MB: %s", stage, h.Name, leader, megabytes(f.Total()), strings.Join(parts, ", ")))
		if h.Name != leader {
			others = max(others, f.Total())
			continue
		}
		figures = []figure{
			memoryFigure(stage, "anonymous", f.Total(), budget),
			memoryFigure(stage, "cgroup", f.WorkingSet, 0),
			memoryFigure(stage, "mapped-files", f.Mapped, 0),
		}
	}
	return append(figures, memoryFigure(stage, "follower-anonymous", others, 0)), b.saveProfile(ctx, leader, stage)
}

func memoryFigure(stage, what string, bytes int64, budget float64) figure {
	return figure{name: "memory/" + stage + "-" + what, value: megabytes(bytes), unit: "MB", yardstick: "-", budget: budget}
}

func (b *bench) saveProfile(ctx context.Context, host, stage string) error {
	dir := os.Getenv("BENCH_PROFILES")
	if dir == "" {
		return nil
	}
	api, err := b.lab.APIOn(host)
	if err != nil {
		return err
	}
	profile, err := api.CoreV1().RESTClient().Get().AbsPath("/rookery/v1/debug/pprof/heap").DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("profile the heap of %s: %w", host, err)
	}
	return os.WriteFile(filepath.Join(dir, stage+".prof"), profile, 0o600)
}
