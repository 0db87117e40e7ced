package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/machines/bundle"
	"github.com/rundigitalplatform/rookery/machines/bundle/apply"
	"github.com/rundigitalplatform/rookery/machines/selfupdate"
)

func TestAMachineWithAKeyInstallsNoUnsignedBundle(t *testing.T) {
	cfg := config{DataDir: t.TempDir()}
	_, public, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	key, err := bundle.ParsePublicKey(string(public))
	if err == nil {
		err = selfupdate.KeyFile(cfg.DataDir).Set(t.Context(), key, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	b := apply.Bundle{Info: bundle.Info{Since: 1}} // which could not be installed in any case
	if err := installBundle(t.Context(), b, cfg, io.Discard); err == nil || !strings.Contains(err.Error(), "not signed") {
		t.Errorf("got %v", err)
	}
}

func TestTheDaemonIsTheInstalledCopy(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	path := filepath.Join(dir, "rookery")
	for has, want := range map[string]string{version: path, "0.0.1": ""} {
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho rookery "+has), 0o755); err != nil {
			t.Fatal(err)
		}
		if got, err := installedCopy(t.Context()); err != nil || got != want {
			t.Errorf("with %s installed: %q, %v", has, got, err)
		}
	}
}
