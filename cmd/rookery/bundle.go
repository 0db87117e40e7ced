package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/registry"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// defaultBundleName is that of a bundle that needs one, and of its Source.
const defaultBundleName = "site"

// packOptions are the flags of `rookery bundle`.
type packOptions struct {
	site                                   bundle.Site
	to, socket, since, key, passphraseFile string
	variables                              map[string]string
}

func bundleCommand() *cobra.Command {
	var o packOptions
	c := &cobra.Command{
		Use: "bundle", Short: "Pack a site in one file, for machines without a network", Args: cobra.NoArgs,
		Long: `Packs this program, packages, the files of -f, and the images that these name. The files may be manifests,
Kustomize directories, Helm charts and Compose projects. An image that is not on this machine is pulled.

On a machine without any network, 'rookery up --bundle FILE' starts from that file. At a running site,
'rookery bundle apply FILE' updates Rookery and the applications. Packages are those that a new machine lacks:
Podman, and what that needs.

A bundle with a name has a serial number, and its files become a Source, which is pruned, watched and undone.
Without any flag of the group Series, plain manifests are only applied once.`,
		Example: `  rookery bundle -o site-1.tar.zst -f ./site --key fleet.key --packages ./packages
  # On the other machine, which has no rookery yet
  tar --zstd -xf site-1.tar.zst rookery
  sudo ./rookery up --bundle site-1.tar.zst
  # The next version, without the layers that the site has
  rookery bundle -o site-2.tar.zst -f ./site --key fleet.key --since site-1.tar.zst`,
		RunE: func(c *cobra.Command, _ []string) error { return o.pack(c) },
	}
	s, f := &o.site, c.Flags()
	f.StringVarP(&o.to, "output", "o", "", "the file to write; it replaces an earlier bundle, but no other file")
	f.StringArrayVarP(&s.Manifests, "filename", "f", nil, "file or directory to apply there")
	f.StringSliceVar(&s.Images, "images", nil, "further images to pack, as pods name them")
	f.StringToStringVar(&o.variables, "var", nil, "NAME=VALUE of a site's variable in the name of an image; it is not packed")
	f.StringVar(&s.ProgramsIn, "packages", "", "directory with .deb or .rpm files to install there")
	f.StringVar(&o.socket, "podman-socket", "", "Podman's API, for the images (default: the setting podman-socket)")
	f.StringVar(&s.Name, "name", "", "name of the bundle and its Source (default: the earlier bundle's, or site)")
	f.Int64Var(&s.Serial, "serial", 0,
		"its serial number (default: the next after that of --since or of the replaced file, or 1)")
	f.StringVar(&o.since, "since", "", "the bundle that the sites have; what it has brought is left out")
	f.StringVar(&o.key, "key", "", "sign with this private key of 'rookery bundle keygen' or minisign")
	f.StringVar(&o.passphraseFile, "passphrase-file", "", "file with the passphrase of the key (default: it is asked for)")
	f.StringSliceVar(&s.Architectures, "arch", nil,
		"amd64, arm64 or arm; rookery for others than this one's comes from --packages")
	f.StringVar(&s.Path, "path", "",
		"render only this directory or file below that of -f, such as an overlay (default: that of --since)")
	cli.Group(f, "Series", seriesFlags()...)
	if err := c.MarkFlagRequired("output"); err != nil {
		panic(err) // it is defined above
	}
	c.AddCommand(bundleApplyCommand(), bundleInspectCommand(), bundleKeygenCommand(), bundleKeysCommand(),
		bundleTrustCommand(), bundleDistrustCommand())
	return c
}

func seriesFlags() []string {
	return []string{"name", "serial", "since", "key", "passphrase-file", "arch", "path"}
}

func (o *packOptions) pack(c *cobra.Command) error {
	if slices.Contains([]string{"json", "yaml", "table", "wide", "-"}, o.to) {
		return fmt.Errorf("-o %s: here -o names the file to write, as in -o site.tar.zst", o.to)
	}
	s := &o.site
	if err := o.offer(c); err != nil {
		return err
	}
	if slices.ContainsFunc(seriesFlags(), c.Flags().Changed) || slices.ContainsFunc(s.Manifests, needsRendering) {
		if err := o.series(c); err != nil {
			return err
		}
	}
	work, err := os.MkdirTemp("", "rookery-bundle-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if err := o.render(c.Context(), work, c.ErrOrStderr()); err != nil {
		return err
	}
	if len(s.Images)+len(s.Found) > 0 {
		if s.Engine, err = o.engine(); err != nil {
			return err
		}
		s.Registry = registry.Client{Registries: os.Getenv("CONTAINERS_REGISTRIES_CONF"), Meter: s.Meter}
		// A machine that packs a bundle need not have a cluster, unless one was named.
		if s.Digests, err = clusterDigests(c.Context()); err != nil && len(target.args()) > 0 {
			return err
		}
	}
	if err := s.Pack(c.Context(), o.to); err != nil || s.Name == "" {
		return err
	}
	info, err := bundleInfo(o.to)
	if err != nil {
		return err
	}
	return describeBundle(s.Out, info)
}

// engine is the Podman of the flag, or else that of this machine's configuration.
func (o *packOptions) engine() (*podman.Runtime, error) {
	cfg, err := readConfig()
	if err != nil && o.socket == "" {
		return nil, fmt.Errorf("read the setting podman-socket: %w; or give --podman-socket", err)
	}
	return podman.New(podman.Config{Socket: cmp.Or(o.socket, cfg.PodmanSocket), Owner: "rookery"})
}

// offer sets the program and the packages. A directory may have only the archives that programs are taken from.
func (o *packOptions) offer(c *cobra.Command) error {
	s := &o.site
	op, err := operator(c, "")
	s.Offer, s.Out, s.Meter = op.Offer, op.Out, op.Meter
	if err != nil || s.ProgramsIn == "" {
		return err
	}
	s.Offer.Packages, err = machines.Packages(s.ProgramsIn)
	if archives, _ := fs.Glob(os.DirFS(s.ProgramsIn), "rookery-*.tar.gz"); len(archives) > 0 && len(s.Architectures) > 0 {
		return nil
	}
	return err
}

// needsRendering tells whether kubectl would not apply a file or directory as it is meant.
func needsRendering(path string) bool {
	files, err := bundle.ManifestFiles([]string{path})
	special := append(composeFiles(), "kustomization.yaml", "kustomization.yml", "Chart.yaml")
	return err == nil && (len(files) == 0 ||
		slices.ContainsFunc(files, func(file string) bool { return slices.Contains(special, filepath.Base(file)) }))
}

// series completes what the flags of that group say.
func (o *packOptions) series(c *cobra.Command) (err error) {
	s := &o.site
	var earlier bundle.Info
	if sameFile(o.since, o.to) {
		return errors.New("-o would replace the bundle of --since, which the new one needs: name another file")
	}
	if o.since != "" {
		if earlier, err = bundleInfo(o.since); err != nil {
			return fmt.Errorf("--since: %w", err)
		}
		s.Since = &earlier
	}
	replaced, _ := bundleInfo(o.to) // as a rule there is none, and Pack refuses any other file
	s.Name = cmp.Or(s.Name, earlier.Name, replaced.Name, defaultBundleName)
	if !c.Flags().Changed("serial") {
		if s.Serial = earlier.Serial + 1; replaced.Name == s.Name {
			s.Serial = max(s.Serial, replaced.Serial+1)
		}
	}
	if len(s.Architectures) == 0 {
		s.Architectures = earlier.Architectures
	}
	s.Architectures = slices.Compact(slices.Sorted(slices.Values(s.Architectures)))
	if !c.Flags().Changed("path") && len(s.Manifests) > 0 {
		s.Path = earlier.Path
	}
	if s.Path != "" && (!filepath.IsLocal(s.Path) || len(s.Manifests) == 0) {
		return fmt.Errorf("--path %s: it has to be a relative path below the directory of -f", s.Path)
	}
	if o.key != "" {
		if s.Key, err = readBundleKey(c, o.key, o.passphraseFile); err != nil {
			return fmt.Errorf("--key: %w", err)
		}
	}
	return s.Validate()
}

func sameFile(a, b string) bool {
	x, noA := os.Stat(a)
	y, noB := os.Stat(b)
	return noA == nil && noB == nil && os.SameFile(x, y)
}

// render finds the images, and for a named bundle writes its files into work. Plain manifests are for kubectl, so they
// are packed also if they do not render.
func (o *packOptions) render(ctx context.Context, work string, stderr io.Writer) (err error) {
	s := &o.site
	if len(s.Manifests) == 0 {
		return nil
	}
	r := bundlerequest.Request{Step: bundlerequest.Pack, Name: cmp.Or(s.Name, defaultBundleName), Path: s.Path, Variables: o.variables}
	if s.Name != "" {
		s.Files = filepath.Join(work, bundle.Files)
		r.Inputs, r.Archive = s.Manifests, s.Files
	} else if r.Inputs, err = bundle.ManifestFiles(s.Manifests); err != nil {
		return err
	}
	var answer bytes.Buffer
	var packed bundlerequest.Packed
	if err = askCarried(ctx, s.Offer.Program, r, nil, &answer); err == nil {
		err = json.Unmarshal(answer.Bytes(), &packed)
	}
	if packed.Unknown != "" {
		err = errors.New(packed.Unknown + "; give the variable with --var, or name the images of all sites with --images")
	}
	if err != nil && (s.Name == "" || packed.Unknown != "" && len(s.Images) > 0) && ctx.Err() == nil {
		packed.Warnings, err = append(packed.Warnings, "not all images were found: "+err.Error()), nil
	}
	for _, warning := range packed.Warnings {
		fmt.Fprintln(stderr, "Warning:", printable.Line(warning))
	}
	s.Found = packed.Images
	return err
}

// clusterDigests are the names by digest that the cluster knows and this machine's Podman may not, by id: those of
// images that came from another peer or from an archive.
func clusterDigests(ctx context.Context) (map[string][]string, error) {
	client, err := dial()
	if err != nil {
		return nil, err
	}
	list, err := client.Images(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	digests := map[string][]string{}
	for _, image := range list.Images {
		digests[image.ID] = image.Digests
	}
	return digests, nil
}
