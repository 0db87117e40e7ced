package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/registry"
)

const (
	pullers    = 10
	imageBytes = 500e6
)

// measureImages has ten peers want a large image at the same moment.
func measureImages(ctx context.Context, b *bench) (figures []figure, err error) {
	reg, err := b.largeImage("large:1")
	if err != nil {
		return nil, err
	}
	err = b.inLab(ctx, lab.Options{Peers: pullers}, func(l *lab.Lab) error {
		listener, err := l.ListenOn(ctx, lab.Client, ":5000")
		if err != nil {
			return err
		}
		defer listener.Close()
		go http.Serve(listener, reg) // until that is closed
		var pods []*corev1.Pod
		for _, h := range l.Peers() {
			pod := benchPod("large-"+h.Name, h.Name)
			pod.Spec.Containers[0].Image = "10.77.0.100:5000/large:1"
			pods = append(pods, pod)
		}
		api, err := l.Watcher("h1")
		if err != nil {
			return err
		}
		took, err := b.startPods(ctx, api, pods)
		figures = []figure{
			{name: "images/from-registry", value: float64(reg.Sent()) / imageBytes, unit: "x", yardstick: fmt.Sprint("each by itself ", pullers), budget: 1.05},
			{name: "images/all-ready", value: took.Seconds(), unit: "s", yardstick: "-"},
		}
		return err
	})
	return figures, err
}

// largeImage is a registry with the sample, filled up with what cannot be compressed.
func (b *bench) largeImage(name string) (*registry.Registry, error) {
	hello, err := os.ReadFile(filepath.Join(b.bin, "hello"))
	if err != nil {
		return nil, err
	}
	ballast := make([]byte, imageBytes-len(hello))
	rand.Read(ballast)
	var archive bytes.Buffer
	files := []image.File{{Path: "/hello", Mode: 0o755, Data: hello}, {Path: "/ballast", Data: ballast}}
	if err := image.Write(&archive, image.Spec{Names: []string{name}, Entrypoint: []string{"/hello"}, Files: files}); err != nil {
		return nil, err
	}
	reg := new(registry.Registry)
	_, err = reg.Push(name, &archive)
	return reg, err
}
