package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/trial"
	"github.com/rundigitalplatform/rookery/runtime"
)

// checkPod runs the trial pod: by this machine's peer if that runs, else itself.
func checkPod(ctx context.Context, cfg config, engine runtime.Runtime) (all []check.Finding) {
	var result trial.Result
	pid, err := daemon.Running(cfg.DataDir)
	if err == nil && pid != 0 {
		result, err = peersTrial(ctx, cfg)
	} else if err == nil {
		result, err = ownTrial(ctx, cfg, engine)
	}
	for _, step := range result {
		f := check.Finding{What: "pod: " + step.Name, Level: check.OK, Found: step.Found, Cure: step.Cure}
		if step.Fatal {
			f.Level = check.Fatal
		} else if step.Cure != "" {
			f.Level = check.Warn
		}
		all = append(all, f)
	}
	if result == nil {
		all = append(all, check.Finding{What: "pod", Level: check.Fatal, Found: "not run: " + err.Error()})
	} else if err != nil {
		all = append(all, check.Finding{What: "pod", Level: check.Warn, Found: "not removed: " + err.Error(), Cure: "run this again"})
	}
	return all
}

func peersTrial(ctx context.Context, cfg config) (trial.Result, error) {
	peer, err := cfg.ownPeer()
	if err != nil {
		return nil, err
	}
	return peer.TryPod(ctx)
}

// ownPeer is a client of this machine's peer, whatever KUBECONFIG names.
func (c *config) ownPeer() (*adminapi.Client, error) {
	var client *http.Client
	local, err := clientcmd.BuildConfigFromFlags("", filepath.Join(c.DataDir, "admin.kubeconfig"))
	if err == nil {
		client, err = rest.HTTPClientFor(local)
	}
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	return &adminapi.Client{Base: local.Host, HTTP: client}, nil
}

func ownTrial(ctx context.Context, cfg config, engine runtime.Runtime) (trial.Result, error) {
	if !embedded.Trial.Carried() {
		return nil, trial.ErrNoProgram
	}
	var machine unix.Sysinfo_t
	if err := unix.Sysinfo(&machine); err != nil {
		return nil, fmt.Errorf("read the size of the memory: %w", err)
	}
	// On the file system where pods' files will be, whose label and mount options count.
	dir, err := os.MkdirTemp(check.Existing(cfg.DataDir), ".rookery-check-")
	if err != nil {
		return nil, err
	}
	host := spec.ThisHost(nil)
	host.Unenforced = runtime.UnenforcedBy(engine)
	files := mounts.New(dir, nil, nil)
	files.UseLabel(host.FileLabel)
	result, err := trial.Run(ctx, trial.Machine{
		Runtime: engine, Mounts: files, Host: host, Memory: int64(machine.Totalram) * int64(machine.Unit), Program: embedded.Trial.Bytes,
	})
	return result, errors.Join(err, os.Remove(dir))
}
