package controller

import (
	"context"
	"fmt"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/kubernetes/pkg/controller/garbagecollector"
)

const (
	// discoverEvery is how often the garbage collector and the quotas look for new kinds,
	// which users define at any time; upstream's.
	discoverEvery = 30 * time.Second
	graphTimeout  = 30 * time.Second // upstream's; after it the collector begins with what it has
)

func runGarbageCollector(ctx context.Context, e *env) error {
	objects, err := metadata.NewForConfig(e.config)
	if err != nil {
		return fmt.Errorf("make metadata client: %w", err)
	}
	mapper := newMapper(e.client.Discovery())
	started := make(chan struct{})
	close(started) // the process runs the shared informers
	c, err := garbagecollector.NewGarbageCollector(ctx, e.client, objects, mapper, garbagecollector.DefaultIgnoredResources(), monitors{e, objects}, started)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		c.Sync(ctx, &knownKinds{ServerResourcesInterface: e.client.Discovery(), current: e.cfg.Kinds.DiscoveryVersion}, discoverEvery)
	})
	// Sync does this only when the preferred versions change, and an owner may be named by another one.
	running.Go(func() { relearn(ctx, mapper) })
	// Whatever ends Run, nothing of it may outlive this life.
	defer func() {
		cancel()
		running.Wait()
	}()
	c.Run(ctx, workers, graphTimeout)
	return nil
}

// knownKinds asks for the kinds again only when they may be others. It has one caller.
type knownKinds struct {
	discovery.ServerResourcesInterface
	current func() string // [Kinds.DiscoveryVersion]

	version string // of lists
	lists   []*metav1.APIResourceList
	settled bool // they were asked for twice in that version: a busy API shows a definition late
}

// ServerPreferredResources implements discovery.ServerResourcesInterface.
func (k *knownKinds) ServerPreferredResources() ([]*metav1.APIResourceList, error) {
	version := k.current()
	same := version != "" && version == k.version
	if same && k.settled {
		return k.lists, nil
	}
	lists, err := k.ServerResourcesInterface.ServerPreferredResources()
	if err == nil {
		k.version, k.lists, k.settled = version, lists, same
	}
	return lists, err
}
