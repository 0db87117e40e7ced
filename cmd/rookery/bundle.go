package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/machines"
	"github.com/rundigitalplatform/rookery/machines/bundle"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// site is what goes into a bundle, as the user names it.
type site struct {
	to, packages, socket string
	images, manifests    []string
}

func bundleCommand() *cobra.Command {
	var s site
	c := &cobra.Command{
		Use: "bundle", Short: "Pack a site in one file, for machines without a network", Args: cobra.NoArgs,
		Long: `Packs this program, packages, images and manifests. On a machine without any
network, 'rookery up --bundle FILE' starts from that file.

Packages are those that the machine lacks: Podman, and what that needs. An image
that is not on this machine is pulled.`,
		Example: `  rookery bundle -o site.tar.zst --packages ./packages --images docker.io/library/nginx:1.27 -f site.yaml
  tar --zstd -xf site.tar.zst rookery     (there, if it has no rookery yet)
  ./rookery up --bundle site.tar.zst`,
		RunE: func(c *cobra.Command, _ []string) error { return s.pack(c.Context(), c.OutOrStdout()) },
	}
	c.Flags().StringVarP(&s.to, "output", "o", "", "the file to write")
	c.Flags().StringSliceVar(&s.images, "images", nil, "images to pack, as pods name them")
	c.Flags().StringVar(&s.packages, "packages", "", "directory with .deb or .rpm files to install there")
	c.Flags().StringArrayVarP(&s.manifests, "filename", "f", nil, "file or directory of manifests to apply there")
	c.Flags().StringVar(&s.socket, "podman-socket", podman.DefaultSocket, "Podman's API, for the images")
	if err := c.MarkFlagRequired("output"); err != nil {
		panic(err) // it is defined above
	}
	return c
}

// pack writes the file. It is there whole or not at all.
func (s site) pack(ctx context.Context, out io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	parts := []bundle.Part{{Name: bundle.Program, Path: program}}
	if s.packages != "" {
		packages, err := machines.Packages(s.packages)
		if err != nil {
			return err
		}
		for _, path := range packages {
			parts = append(parts, bundle.Part{Name: bundle.Packages + "/" + filepath.Base(path), Path: path})
		}
	}
	manifests, err := manifestFiles(s.manifests)
	if err != nil {
		return err
	}
	for i, path := range manifests {
		parts = append(parts, bundle.Part{Name: fmt.Sprintf("%s/%03d-%s", bundle.Manifests, i, filepath.Base(path)), Path: path})
	}
	file, err := renameio.NewPendingFile(s.to, renameio.WithPermissions(0o600)) // manifests may have Secrets
	if err != nil {
		return err
	}
	defer file.Cleanup()
	info := bundle.Info{Made: time.Now(), Version: version, Arch: goruntime.GOARCH}
	if len(s.images) > 0 {
		var archive string
		archive, info.Digests, err = s.saveImages(ctx, out)
		if archive != "" {
			defer os.Remove(archive)
		}
		if err != nil {
			return err
		}
		parts = append(parts, bundle.Part{Name: bundle.Images + "/images.tar", Path: archive})
	}
	if err := bundle.Write(file, info, parts); err != nil {
		return err
	}
	if err := file.CloseAtomicallyReplace(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s has rookery %s for %s; images: %d, manifests: %d\n", s.to, version, goruntime.GOARCH, len(s.images), len(manifests))
	return nil
}

// manifestFiles are the files that kubectl would read of these, in its order.
func manifestFiles(named []string) (files []string, err error) {
	for _, path := range named {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch filepath.Ext(e.Name()) {
			case ".yaml", ".yml", ".json":
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
	}
	return files, nil
}

// upFrom starts a peer from a bundle.
func upFrom(ctx context.Context, path string, cfg config, detach bool, out io.Writer) error {
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	dir := filepath.Join(cfg.DataDir, "bundle")                                  // there is room for images
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil { // the last try may have been cut off
		return err
	}
	defer os.RemoveAll(dir)
	if err := unpackSite(ctx, path, dir, cfg, out); err != nil {
		return err
	}
	for _, done := range []string{bundle.Program, bundle.Packages, bundle.Images} { // a peer runs for long
		if err := os.RemoveAll(filepath.Join(dir, done)); err != nil {
			return err
		}
	}
	manifests := filepath.Join(dir, bundle.Manifests)
	if _, err := os.Stat(manifests); err != nil || len(cfg.Join) > 0 { // the cluster that is joined has its own
		manifests = ""
	}
	apply := func() error {
		if manifests == "" {
			return nil
		}
		self, err := os.Executable()
		if err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, self, "apply", "-f", manifests)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(cfg.DataDir, "admin.kubeconfig"))
		cmd.Stdout, cmd.Stderr = out, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("apply the bundle's manifests: %w; the peer runs: apply them again with `rookery apply`", err)
		}
		return nil
	}
	if detach {
		if err := upDetached(ctx, cfg); err != nil {
			return err
		}
		return apply()
	}
	return up(ctx, cfg, func() {
		go func() {
			if err := apply(); err != nil && ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}()
	})
}

// unpackSite reads the whole bundle, then installs what this machine lacks, and loads the images.
func unpackSite(ctx context.Context, path, dir string, cfg config, out io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := bundle.Unpack(f, dir)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	offer := machines.Offer{Version: info.Version, Arch: info.Arch, Program: filepath.Join(dir, bundle.Program)}
	if _, err := os.Stat(filepath.Join(dir, bundle.Packages)); err == nil {
		if offer.Packages, err = machines.Packages(filepath.Join(dir, bundle.Packages)); err != nil {
			return err
		}
	}
	here := machines.Here()
	machine, err := here.Look(ctx)
	if err != nil {
		return err
	}
	steps, err := machines.Install(machine, offer)
	if err != nil {
		return err
	}
	for _, step := range steps {
		fmt.Fprintln(out, step.Does)
		if err := here.Do(ctx, step); err != nil {
			return fmt.Errorf("%s: %w", step.Does, err)
		}
	}
	archive, err := os.Open(filepath.Join(dir, bundle.Images, "images.tar"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer archive.Close()
	fmt.Fprintln(out, "loading images")
	engine, err := podman.New(podman.Config{Socket: cfg.PodmanSocket, Owner: "rookery"})
	if err != nil {
		return err
	}
	if _, err = engine.LoadImage(ctx, archive); err != nil || len(info.Digests) == 0 {
		return err
	}
	if err := images.NoteLoaded(node.ImagesFile(filepath.Join(cfg.DataDir, "pods")), info.Digests); err != nil {
		return fmt.Errorf("note the digests of the bundle's images: %w", err)
	}
	return nil
}
