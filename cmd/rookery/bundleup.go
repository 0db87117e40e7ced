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

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/machines/bundle"
	"github.com/rundigitalplatform/rookery/machines/bundle/apply"
	"github.com/rundigitalplatform/rookery/machines/bundle/trust"
	"github.com/rundigitalplatform/rookery/machines/selfupdate"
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
	if err != nil {
		return err
	}
	finish := func() error {
		defer remove()         // a peer runs for long
		if len(cfg.Join) > 0 { // the cluster that is joined has its own keys and files
			return nil
		}
		return applyAtStart(ctx, b, cfg, out)
	}
	if len(cfg.Join) > 0 {
		remove() // a witness becomes another program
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

// installBundle installs what this machine lacks, and loads the images. A machine that is a peer already takes nothing
// of a named bundle before its site has admitted that.
func installBundle(ctx context.Context, b apply.Bundle, cfg config, out io.Writer) error {
	if isPeer, err := identity.Exists(cfg.DataDir); err != nil || isPeer && b.Name != "" {
		return err
	}
	if err := bundle.InstallUnpacked(ctx, b.Info, b.Dir, out); err != nil {
		return err
	}
	if !cfg.Witness {
		return loadBundleImages(ctx, b, cfg, out)
	}
	if b.Key == "" {
		return nil
	}
	return trustSigner(ctx, b, selfupdate.KeyFile(cfg.DataDir), out)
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

// applyAtStart is `rookery bundle apply` at this machine's peer, which has just started. A site without a key trusts
// the bundle's.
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
		return fmt.Errorf("the peer runs, and the bundle is not applied: %w; try again with `rookery bundle apply`", err)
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
	site := newBundleSite(own, api, files.out, os.Stderr)
	site.KeepVersion = true
	keys, err := site.Trust.Keys(ctx)
	if err == nil && len(keys) == 0 && files.Key != "" {
		err = trustSigner(ctx, files.Bundle, site.Trust, files.out)
	}
	if err != nil {
		return err
	}
	plan, err := site.Plan(ctx, files.Bundle)
	if err != nil {
		return err
	}
	return site.Run(ctx, plan, files.offer)
}

func trustSigner(ctx context.Context, b apply.Bundle, keys keyStore, out io.Writer) error {
	key, err := bundle.ParsePublicKey(b.Key)
	if err == nil {
		err = keys.Set(ctx, key, true)
	}
	if err == nil {
		fmt.Fprintf(out, "from now on only bundles are taken that the key %s has signed\n", key.ID())
	}
	return err
}
