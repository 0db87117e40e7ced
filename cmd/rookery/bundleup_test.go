package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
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

func TestTheFirstBundleWaitsForKubeSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := fake.NewSimpleClientset()
		time.AfterFunc(time.Minute, func() {
			if err := api.Tracker().Add(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system"}}); err != nil {
				t.Error(err)
			}
		})
		if err := awaitSystemNamespace(t.Context(), api); err != nil {
			t.Error(err)
		}
	})
}

func TestABundleDoesNotReplaceTheOneThatItNeeds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "site-1.tar.zst")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	o := packOptions{to: path, since: filepath.Dir(path) + "/./site-1.tar.zst"}
	if err := o.series(bundleCommand()); err == nil || !strings.Contains(err.Error(), "name another file") {
		t.Errorf("got %v", err)
	}
}
