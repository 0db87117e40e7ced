package apiserver_test

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// TestReleasedData opens the log and the snapshot of a peer that ran the first released program (format
// version 1). Both have to be read: the snapshot has the objects, the log the last label.
func TestReleasedData(t *testing.T) {
	cluster := rafttest.NewCluster(t, nil)
	unpack(t, "testdata/format1.tar.zst", filepath.Join(cluster.Dir, "h1"))
	store := cluster.Revive("h1")
	cluster.Leader()
	p, ctx := start(t, store.Replicated), t.Context()

	web, err := p.admin.AppsV1().Deployments("shop").Get(ctx, "web", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got := *web.Spec.Replicas; got != 3 {
		t.Errorf("the Deployment has %d replicas, want 3", got)
	}
	secret, err := p.admin.CoreV1().Secrets("shop").Get(ctx, "sec", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if secret.Labels["after"] != "snapshot" {
		t.Errorf("the last change before the end is missing: the Secret has the labels %v", secret.Labels)
	}
	if got := string(secret.Data["pw"]); got != "geheim $x" {
		t.Errorf("the Secret has %q", got)
	}
	config, err := p.admin.CoreV1().ConfigMaps("shop").Get(ctx, "conf", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got := config.Data["n"]; got != "4099" {
		t.Errorf("the ConfigMap's last change is %q, want 4099", got)
	}
	pods, err := p.admin.CoreV1().Pods("shop").List(ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if len(pods.Items) != 6 {
		t.Errorf("there are %d pods, want 6", len(pods.Items))
	}
	custom, err := dynamic.NewForConfig(p.ClientConfig("admin", "system:masters"))
	if err != nil {
		t.Fatal(err)
	}
	widgets := custom.Resource(schema.GroupVersionResource{Group: "example.org", Version: "v1", Resource: "widgets"}).Namespace("shop")
	poll.Until(t, patience, "the custom resource is served", func() bool {
		w, err := widgets.Get(ctx, "w", metav1.GetOptions{})
		if err != nil {
			return false
		}
		spec, _ := w.Object["spec"].(map[string]any)
		return spec["size"] == int64(3)
	})
}

// unpack writes the files of a tar archive, compressed with zstd, into a directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := zstd.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else {
			var data []byte
			if data, err = io.ReadAll(r); err == nil {
				err = os.WriteFile(path, data, 0o600)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
