package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// engine is a host's Podman, without its peer. Its pods are Podman's own, with an infra container.
func (b *bench) engine(host string) (runtime.Runtime, error) {
	return podman.New(podman.Config{
		Socket: b.lab.HostDir(host) + "/podman.sock", Owner: "bench", Logger: slog.New(slog.DiscardHandler), AlwaysInfra: true,
	})
}

// directPods is how long Podman takes for as many pods of the sample as [replicas], all at once. They are removed again.
func (b *bench) directPods(ctx context.Context) (_ time.Duration, err error) {
	engines := make([]runtime.Runtime, len(b.lab.Peers()))
	for i, host := range b.lab.Peers() {
		if engines[i], err = b.engine(host.Name); err != nil {
			return 0, err
		}
	}
	ids, failures := make([]string, replicas), make([]error, replicas)
	var all sync.WaitGroup
	began := time.Now()
	for i := range replicas {
		all.Go(func() {
			ids[i], failures[i] = directPod(ctx, engines[i%len(engines)], fmt.Sprintf("bench-%d", i), "counts", "serve")
		})
	}
	all.Wait()
	took := time.Since(began)
	for i, id := range ids {
		if id != "" {
			all.Go(func() { failures[i] = errors.Join(failures[i], engines[i%len(engines)].RemoveSandbox(ctx, id)) })
		}
	}
	all.Wait()
	return took, errors.Join(failures...)
}

// directPod starts a sandbox and a container for each role of the sample, without network, mounts or limits.
func directPod(ctx context.Context, rt runtime.Runtime, name string, roles ...string) (string, error) {
	box, err := rt.RunSandbox(ctx, runtime.SandboxSpec{Name: name, Hostname: name})
	if err != nil {
		return "", err
	}
	for _, role := range roles {
		id, err := rt.CreateContainer(ctx, box.ID, runtime.ContainerSpec{Name: name + "-" + role, Image: "localhost/hello:1", Args: []string{role}})
		if err != nil {
			return box.ID, err
		}
		if err := rt.StartContainer(ctx, id); err != nil {
			return box.ID, err
		}
	}
	return box.ID, nil
}
