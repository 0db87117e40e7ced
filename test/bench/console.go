package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/test/console"
	"github.com/rundigitalplatform/rookery/test/lab"
)

// consolePods are spread over pretended machines, as [measureObjects] has them.
const consolePods = 1000

// measureConsole opens the first page of the web console on a cluster with many pods.
func measureConsole(ctx context.Context, b *bench) (figures []figure, err error) {
	dir, err := os.MkdirTemp("/dev/shm", "rookery-hollow-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	err = b.inLab(ctx, lab.Options{Peers: 3}, func(l *lab.Lab) (err error) {
		api, err := l.Watcher("h2")
		if err != nil {
			return err
		}
		ctx, cancel := context.WithCancel(ctx)
		machines, ctx := errgroup.WithContext(ctx)
		defer func() { cancel(); err = errors.Join(err, machines.Wait()) }()
		pretended := &hollows{api: api, dir: dir}
		if err := pretended.follow(ctx); err != nil {
			return err
		}
		const count = 20
		for n := range count {
			machines.Go(func() error { return pretended.run(ctx, n) })
		}
		if err := b.until(ctx, 5*time.Minute, func() error { return untainted(ctx, api, count) }); err != nil {
			return err
		}
		if err := b.deployHollow(ctx, api, 0, consolePods/podsPerMachine); err != nil {
			return err
		}
		figures, err = firstPage(ctx, l, filepath.Join(dir, "figures.json"))
		return err
	})
	return figures, err
}

// firstPage runs admin/console/walks/first-page.bench.ts, which writes what it has measured to a file.
func firstPage(ctx context.Context, l *lab.Lab, file string) ([]figure, error) {
	cmd, err := console.Playwright(ctx, l, "--project=bench")
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, "ROOKERY_FIGURES="+file, fmt.Sprint("ROOKERY_PODS=", consolePods))
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("playwright: %w: %s", err, out)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var measured struct{ Shown, Complete, Bytes []float64 }
	if err := json.Unmarshal(data, &measured); err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return []figure{
		{name: "console/first-page", value: median(measured.Shown), unit: "ms", yardstick: "-", budget: 1000},
		{name: "console/all-pods-read", value: median(measured.Complete), unit: "ms", yardstick: "-"},
		{name: "console/first-page-size", value: median(measured.Bytes) / 1000, unit: "kB", yardstick: "-", budget: 150},
	}, nil
}
