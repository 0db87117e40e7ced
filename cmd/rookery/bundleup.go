package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// upFrom starts a peer from a bundle.
func upFrom(ctx context.Context, path string, cfg config, detach bool, out io.Writer) error {
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	dir, remove, err := bundleWorkDir(cfg.DataDir)
	if err != nil {
		return err
	}
	remove = sync.OnceFunc(remove)
	defer remove()
	b := apply.Bundle{Dir: dir}
	err = bundle.ReadFile(path, meterOn(os.Stderr), func(r *bundle.Reader) error {
		b.Info, b.Header = r.Info, r.Header
		return r.Unpack(dir)
	})
	if err == nil {
		err = installBundle(ctx, b, cfg, out)
	}
	if err == nil {
		cfg.installed, err = installedCopy(ctx)
	}
	if err != nil {
		return err
	}
	finish := func() error {
		defer remove() // a peer runs for long
		return applyAtStart(ctx, b, cfg, out)
	}
	if votes, _ := identity.IsWitness(cfg.DataDir); votes || len(cfg.Join) > 0 { // it fails on a new machine
		remove() // the cluster that is joined has its own keys and files
		finish = func() error { return nil }
	}
	if detach {
		if err := upDetached(ctx, cfg); err != nil {
			return err
		}
		return finish()
	}
	return up(ctx, cfg, func() {
		go func() {
			if err := finish(); err != nil && ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}()
	})
}

// installedCopy is the path of the machine's rookery, if that has this one's version. This one may be on a stick: an
// update of it would be lost at the next boot.
func installedCopy(ctx context.Context) (string, error) {
	machine, err := machines.Here().Look(ctx)
	if err != nil || machine.Rookery != version {
		return "", err
	}
	return machine.Program, nil
}

// installBundle installs what this machine lacks, and loads the images. A machine that is a peer already takes nothing
// of a named bundle before its site has admitted that.
func installBundle(ctx context.Context, b apply.Bundle, cfg config, out io.Writer) error {
	isPeer, err := identity.Exists(cfg.DataDir)
	if err != nil || isPeer && b.Name != "" {
		return err
	}
	own := selfupdate.KeyFile(cfg.DataDir)
	if b.Key == "" {
		err = own.TakesUnsigned(ctx)
	}
	if err == nil {
		err = bundle.InstallUnpacked(ctx, b.Info, b.Dir, out)
	}
	if err == nil && !cfg.Witness {
		err = loadBundleImages(ctx, b, cfg, out)
	}
	if err != nil || b.Key == "" {
		return err
	}
	key, err := bundle.ParsePublicKey(b.Key)
	if err != nil {
		return err
	}
	return own.Set(ctx, key, true)
}

func loadBundleImages(ctx context.Context, b apply.Bundle, cfg config, out io.Writer) error {
	engine, err := podman.New(podman.Config{Socket: cfg.PodmanSocket, Owner: "rookery"})
	if err != nil {
		return err
	}
	for _, image := range b.Archives() {
		if b.Name != "" && image.Arch != runtime.GOARCH {
			continue
		}
		fmt.Fprintln(out, "loading", image)
		archive, digests, err := b.Archive(image)
		if err != nil {
			return err
		}
		_, err = engine.LoadImage(ctx, archive)
		archive.Close() // the engine's HTTP client may have closed it already
		if err != nil {
			return err
		}
		if len(digests) == 0 {
			continue
		}
		if err := images.NoteLoaded(node.ImagesFile(filepath.Join(cfg.DataDir, "pods")), digests); err != nil {
			return fmt.Errorf("note the digests of the bundle's images: %w", err)
		}
	}
	return nil
}

// applyAtStart is `rookery bundle apply` at this machine's peer, which has just started.
func applyAtStart(ctx context.Context, b apply.Bundle, cfg config, out io.Writer) error {
	kubeconfig := filepath.Join(cfg.DataDir, "admin.kubeconfig")
	files := bundleFiles{Bundle: b, env: []string{"KUBECONFIG=" + kubeconfig}, out: out}
	if b.Name == "" {
		if err := files.offer(ctx); err != nil {
			return fmt.Errorf("%w; the peer runs: apply them again with `rookery apply`", err)
		}
		return nil
	}
	switch err := offerAtStart(ctx, &files, kubeconfig); {
	case errors.Is(err, trust.ErrApplied): // a service has --bundle in its command line for good
		fmt.Fprintln(out, err)
	case err != nil:
		return fmt.Errorf("the peer runs, and the bundle is not applied: %w; "+
			"try again with `rookery up --detach --bundle FILE`", err)
	case b.Has(bundle.Files):
		fmt.Fprintln(out, "the bundle's files are being applied: `rookery sync list` shows how that goes")
	}
	return nil
}

func offerAtStart(ctx context.Context, files *bundleFiles, kubeconfig string) error {
	rest, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	api, err := kubernetes.NewForConfig(rest)
	if err != nil {
		return err
	}
	own, err := adminClient(rest)
	if err != nil {
		return err
	}
	if err := awaitSystemNamespace(ctx, api); err != nil {
		return err
	}
	site := newBundleSite(own, api, files.out, os.Stderr)
	site.KeepVersion = true
	if trusted, err := site.Trust.Adopt(ctx, files.Info); err != nil {
		return err
	} else if trusted {
		fmt.Fprintf(files.out, "from now on only bundles are taken that the key %s has signed\n", files.Signer())
	}
	plan, err := site.Plan(ctx, files.Bundle)
	if err != nil {
		return err
	}
	return site.Run(ctx, plan, files.offer)
}

// awaitSystemNamespace is for a new cluster, whose API is ready before its leader has made kube-system.
func awaitSystemNamespace(ctx context.Context, api kubernetes.Interface) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		_, err := api.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
		if !apierrors.IsNotFound(err) || !backoff.Sleep(ctx, time.Second/4) {
			return err
		}
	}
}
