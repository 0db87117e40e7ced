package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/loss"
	"github.com/rundigitalplatform/rookery/test/registry"
)

// loadedVariable, if it is set, has the loss groups use an image that was loaded by hand, for programs that cannot
// do without their registry.
const loadedVariable = "BENCH_LOADED"

// lossGroups has a group for each way of going that moves pods. They share their workloads.
func lossGroups() (all []group) {
	var site *loss.Site
	for _, way := range loss.Ways() {
		if !way.Moves {
			continue
		}
		all = append(all, group{"loss-" + way.Name, func(ctx context.Context, b *bench) (figures []figure, err error) {
			if site == nil {
				if site, err = b.lossSite(ctx); err != nil {
					return nil, err
				}
			}
			outcome, err := site.Lose(ctx, way)
			for _, name := range loss.Workloads() {
				figures = append(figures, figure{
					name: "loss/" + way.Name + "/" + name, value: outcome.Took[name].Seconds(), unit: "s", yardstick: "-", budget: 15,
				})
			}
			return figures, err
		}, true})
	}
	return all
}

// lossSite starts the workloads from a registry, and stops that when every peer has the image.
func (b *bench) lossSite(ctx context.Context) (*loss.Site, error) {
	if err := b.scale(ctx, 0); err != nil {
		return nil, err
	}
	if os.Getenv(loadedVariable) != "" {
		return loss.Deploy(ctx, b.lab, "localhost/busybox:1")
	}
	archive, err := os.Open(filepath.Join(b.bin, "busybox.tar"))
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	const image = "10.77.0.100:5000/loss:latest"
	reg := new(registry.Registry)
	if _, err := reg.Push("loss:latest", archive); err != nil {
		return nil, err
	}
	listener, err := b.lab.ListenOn(ctx, lab.Client, ":5000")
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: reg}
	defer server.Close()
	go server.Serve(listener) // until that is closed
	site, err := loss.Deploy(ctx, b.lab, image)
	if err != nil {
		return nil, err
	}
	return site, b.until(ctx, 3*time.Minute, func() error { return b.everywhere(ctx, image) })
}

// everywhere is nil if every Node lists an image.
func (b *bench) everywhere(ctx context.Context, image string) error {
	api, err := b.lab.API()
	if err != nil {
		return err
	}
	nodes, err := api.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		if !slices.ContainsFunc(node.Status.Images, func(i corev1.ContainerImage) bool { return slices.Contains(i.Names, image) }) {
			return fmt.Errorf("%s does not have %s; set %s=1 for a program that does not copy images ahead", node.Name, image, loadedVariable)
		}
	}
	return nil
}
