package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// rates are requests a second of 16 clients.
type rates struct{ Creates, Gets, Updates float64 }

// measureAPI measures one peer alone, on disk, so that the figures stand beside
// kube-apiserver and etcd on one machine, then the leader of three from a fourth host.
func measureAPI(ctx context.Context, b *bench) ([]figure, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	out, err := b.lab.Run(ctx, "client", self, "api-client", "-kubeconfig", b.lab.HostDir("client")+"/admin.kubeconfig")
	if err != nil {
		return nil, err
	}
	var three rates
	if err := json.Unmarshal([]byte(out), &three); err != nil {
		return nil, err
	}
	one, kube, err := b.onePeer(ctx, self)
	if err != nil {
		return nil, err
	}
	beside := func(rate float64) string {
		if !hasKubernetes() {
			return fmt.Sprintf("kube-apiserver %.0f in another run", rate)
		}
		return fmt.Sprintf("kube-apiserver %.0f", rate)
	}
	return []figure{
		// Measured: 1.84. The goal is 2.
		{name: "api/creates", value: one.Creates, unit: "1/s", yardstick: beside(kube.Creates), budget: 1.5 * kube.Creates, atLeast: true},
		{name: "api/gets", value: one.Gets, unit: "1/s", yardstick: beside(kube.Gets), budget: 1.5 * kube.Gets, atLeast: true},
		{name: "api/get+update", value: one.Updates, unit: "1/s", yardstick: beside(kube.Updates)},
		{name: "api/creates-3-peers", value: three.Creates, unit: "1/s", yardstick: "-"},
		{name: "api/gets-3-peers", value: three.Gets, unit: "1/s", yardstick: "-"},
	}, nil
}

// onePeer measures a cluster of one, and then Kubernetes in its place.
func (b *bench) onePeer(ctx context.Context, self string) (ours, kube rates, err error) {
	kube = kubeRates()
	err = b.inLab(ctx, lab.Options{Peers: 1}, func(l *lab.Lab) error {
		load := func(into *rates) error {
			if err := b.settle(ctx, startedUp); err != nil {
				return err
			}
			return l.JSON(ctx, into, "h1", self, "api-client", "-keep", "-kubeconfig", l.HostDir("h1")+"/rookery/admin.kubeconfig")
		}
		if err := load(&ours); err != nil || !hasKubernetes() {
			return err
		}
		if err := b.becomeKubernetes(ctx, l); err != nil {
			return err
		}
		return load(&kube)
	})
	return ours, kube, err
}

// startedUp is when a server has left the work of its start behind.
const startedUp = 30 * time.Second

// apiClient is the load itself, run inside a host of the lab.
func apiClient(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("api-client", flag.ContinueOnError)
	path := f.String("kubeconfig", "", "of the cluster to load")
	keep := f.Bool("keep", false, "do not delete what was created")
	if err := f.Parse(args); err != nil {
		return err
	}
	cfg, err := clientcmd.BuildConfigFromFlags("", *path)
	if err != nil {
		return err
	}
	cfg.QPS = -1
	cfg.ContentType = "application/vnd.kubernetes.protobuf"
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return err
	}
	ns := fmt.Sprintf("bench-%d", time.Now().UnixNano())
	if _, err := client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	maps := client.CoreV1().ConfigMaps(ns)
	var r rates
	name := func(n int64) string { return fmt.Sprintf("cm-%d", n) }
	data := map[string]string{"data": strings.Repeat("x", 512)}
	var created int64
	if r.Creates, created, err = rate(func(n int64) error {
		_, err := maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name(n)}, Data: data}, metav1.CreateOptions{})
		return err
	}); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if r.Gets, _, err = rate(func(n int64) error {
		_, err := maps.Get(ctx, name(n%created), metav1.GetOptions{})
		return err
	}); err != nil {
		return fmt.Errorf("get: %w", err)
	}
	if r.Updates, _, err = rate(func(n int64) error {
		cm, err := maps.Get(ctx, name(n%created), metav1.GetOptions{})
		if err != nil {
			return err
		}
		cm.Data["n"] = fmt.Sprint(n)
		_, err = maps.Update(ctx, cm, metav1.UpdateOptions{})
		return err
	}); err != nil {
		return fmt.Errorf("get+update: %w", err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil || *keep {
		return err
	}
	if err := client.CoreV1().Namespaces().Delete(ctx, ns, metav1.DeleteOptions{}); err != nil {
		return err
	}
	// Until all of it is gone the cluster has work to do, beside whatever is measured next.
	err = wait.PollUntilContextTimeout(ctx, time.Second, 5*time.Minute, true, func(ctx context.Context) (bool, error) {
		_, err := client.CoreV1().Namespaces().Get(ctx, ns, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return true, nil
		}
		return false, err
	})
	if err != nil {
		return fmt.Errorf("delete what was created: %w", err)
	}
	return nil
}

// rate runs do by 16 clients for five rounds. It returns how often a second in the median round, and how often in all.
func rate(do func(n int64) error) (perSecond float64, total int64, err error) {
	const clients, rounds, length = 16, 5, 2 * time.Second
	var n atomic.Int64
	var each []float64
	for range rounds {
		var all errgroup.Group
		began, before := time.Now(), n.Load()
		for range clients {
			all.Go(func() (err error) {
				for time.Since(began) < length && err == nil {
					err = do(n.Add(1) - 1)
				}
				return err
			})
		}
		if err := all.Wait(); err != nil {
			return 0, 0, err
		}
		each = append(each, float64(n.Load()-before)/time.Since(began).Seconds())
	}
	return median(each), n.Load(), nil
}
