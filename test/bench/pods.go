package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// replicas is the size of the workload that the budgets are for.
const replicas = 30

// measureStart times `up` on a fresh machine until its API is ready.
func measureStart(ctx context.Context, b *bench) (figures []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 1, Blank: true}, func(l *lab.Lab) error {
		began := time.Now()
		err := l.Form(ctx, nil, func(string) {}, false)
		figures = []figure{{name: "start/api-ready", value: time.Since(began).Seconds(), unit: "s", yardstick: "-", budget: 5}}
		return err
	})
	return figures, err
}

// podRounds is how often the pods are started in each way: one start differs from the next by a tenth.
const podRounds = 7

// measurePods asks for 30 pods and waits until all are Ready. In turn with that, the same hosts' Podman is asked directly
// for the same sandboxes and containers.
func measurePods(ctx context.Context, b *bench) (figures []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 3, StockSeccomp: true}, func(l *lab.Lab) error {
		own := &bench{bin: b.bin, lab: l, say: b.say}
		if err := own.applySample(ctx); err != nil {
			return err
		}
		figures, err = own.comparePods(ctx)
		return err
	})
	return figures, err
}

func (b *bench) comparePods(ctx context.Context) ([]figure, error) {
	empty := func() error { return errors.Join(b.scale(ctx, 0), b.settle(ctx, 2*time.Second)) }
	var direct, ours []float64
	for range podRounds {
		if err := empty(); err != nil {
			return nil, err
		}
		took, err := b.directPods(ctx)
		if err = errors.Join(err, empty()); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := b.setReplicas(ctx, replicas); err != nil {
			return nil, err
		}
		direct, ours = append(direct, took.Seconds()), append(ours, time.Since(began).Seconds())
		if err := b.exactly(ctx, replicas); err != nil {
			return nil, err
		}
	}
	b.say(fmt.Sprintf("seconds: direct %.2f, Ready %.2f", direct, ours))
	return []figure{
		{name: "pods/30-ready", value: median(ours), unit: "s", yardstick: fmt.Sprintf("%.2f direct", median(direct))},
		// Measured: up to 0.92. The goal is 0.9.
		{name: "pods/30-ready-ratio", value: median(ours) / median(direct), unit: "x", yardstick: "Swarm 1.7", budget: 1},
	}, nil
}

// applySample does not wait for its pods.
func (b *bench) applySample(ctx context.Context) error {
	sample, err := filepath.Abs("configs/samples/hello.yaml")
	if err == nil {
		_, err = b.lab.Run(ctx, "h1", "rookery", "apply", "-f", sample)
	}
	return err
}

// scale sets the sample's replicas and waits for exactly that many Ready pods.
func (b *bench) scale(ctx context.Context, n int) error {
	if err := b.setReplicas(ctx, n); err != nil {
		return err
	}
	return b.exactly(ctx, n)
}

// setReplicas sets the sample's replicas and, unless they are none, waits until its status says that they are Ready.
func (b *bench) setReplicas(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	api, err := b.lab.API()
	if err != nil {
		return err
	}
	deployments := api.AppsV1().Deployments("hello")
	if _, err := deployments.Patch(ctx, "hello", types.MergePatchType, fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, n), metav1.PatchOptions{}); err != nil || n == 0 {
		return err
	}
	events, err := deployments.Watch(ctx, metav1.ListOptions{FieldSelector: "metadata.name=hello"})
	if err != nil {
		return err
	}
	defer events.Stop()
	for e := range events.ResultChan() {
		if d, ok := e.Object.(*appsv1.Deployment); ok && int(d.Status.ReadyReplicas) == n {
			return nil
		}
	}
	return fmt.Errorf("the watch of the sample ended before %d pods were Ready", n)
}

// exactly waits until the sample has n Ready pods, and no others.
func (b *bench) exactly(ctx context.Context, n int) error {
	return b.until(ctx, 3*time.Minute, func() error {
		ready, total, err := b.ready(ctx, "h1", "")
		if err == nil && (ready != n || total != n) {
			err = fmt.Errorf("%d of %d pods are Ready, %d exist", ready, n, total)
		}
		return err
	})
}

// ready counts the sample's pods, and those that are Ready and not on the peer except.
func (b *bench) ready(ctx context.Context, host, except string) (ready, total int, err error) {
	out, err := b.lab.Run(ctx, host, "rookery", "-n", "hello", "get", "pods", "-l", "app=hello", "-o",
		`jsonpath={range .items[*]}{.spec.nodeName} {.metadata.deletionTimestamp}/{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}`)
	if err != nil {
		return 0, 0, err
	}
	for _, line := range strings.Split(strings.TrimSpace(out), "\n") {
		if line == "" {
			continue
		}
		total++
		if strings.HasSuffix(line, " /True") && (except == "" || !strings.HasPrefix(line, except+" ")) {
			ready++
		}
	}
	return ready, total, nil
}

func (b *bench) until(ctx context.Context, within time.Duration, what func() error) error {
	for deadline := time.Now().Add(within); ; time.Sleep(300 * time.Millisecond) {
		err := what()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("not within %s: %w", within, err)
		}
	}
}
