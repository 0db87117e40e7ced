package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/peer/routes/bundles"
)

// applyOptions are the flags of `rookery bundle apply`.
type applyOptions struct {
	yes, dryRun, wait, add, keepVersion, imagesOnly bool
	variables                                       map[string]string
	variablesFrom                                   []string
	secret                                          string
}

func bundleApplyCommand() *cobra.Command {
	var o applyOptions
	c := &cobra.Command{
		Use: "apply FILE", Short: "Update a running site from a bundle", Args: cobra.ExactArgs(1),
		Long: `Verifies all of the bundle, shows what it changes, and asks. Then it loads the images on every peer, updates
Rookery one peer after the other if the bundle has a newer one, and hands the files to their Source, which applies
them in its window, watches their health, and undoes them if they fail. It needs no SSH, and works at any peer.

A bundle that is changed, cut off, applied already, older than the last one, or not signed by a key that the site
trusts, changes nothing. If the command is interrupted, run it again.`,
		Example: `  sudo rookery bundle apply /media/stick/site-2.tar.zst
  sudo rookery bundle apply site-2.tar.zst --dry-run`,
		RunE: func(c *cobra.Command, args []string) error { return o.run(c, args[0]) },
	}
	f := c.Flags()
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	cli.DryRunFlag(c, &o.dryRun, "only verify it, and show what would change")
	f.BoolVar(&o.wait, "wait", true, "follow the update of the applications until it is good or has failed")
	f.BoolVar(&o.add, "add", false, "take a bundle of another name than those that the site has had")
	f.BoolVar(&o.keepVersion, "keep-version", false, "do not update Rookery itself")
	f.BoolVar(&o.imagesOnly, "images-only", false, "only load the images that peers lack, also of a bundle that the site has had")
	f.StringToStringVar(&o.variables, "var", nil, "NAME=VALUE of a variable of this site; the Source remembers it")
	f.StringArrayVar(&o.variablesFrom, "variables-from", nil,
		"configmap/NAME or secret/NAME in kube-system, whose keys are variables; the Source remembers it")
	f.StringVar(&o.secret, "secret", "", "Secret in kube-system with the age keys for SOPS; the Source remembers it")
	return c
}

func (o applyOptions) run(c *cobra.Command, path string) error {
	ctx, out := c.Context(), c.OutOrStdout()
	site, err := bundleSite(out, c.ErrOrStderr())
	if err != nil {
		return err
	}
	site.Add, site.KeepVersion, site.ImagesOnly = o.add, o.keepVersion || o.imagesOnly, o.imagesOnly
	dir, remove, err := bundleWorkDir(dataDir())
	if err != nil {
		return err
	}
	defer remove()
	b, err := site.Unpack(ctx, path, dir)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if o.imagesOnly {
		b.Parts = slices.DeleteFunc(b.Parts, func(part bundle.Part) bool {
			return part.Name == bundle.Files || strings.HasPrefix(part.Name, bundle.Manifests+"/")
		})
	}
	files := bundleFiles{Bundle: b, variables: o.variables, from: o.variablesFrom, secret: o.secret, out: out}
	plan, err := site.Plan(ctx, b)
	if err == nil {
		err = files.show(ctx, plan)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if o.dryRun {
		return nil
	}
	if err := cli.Confirm(c, o.yes, "Apply this bundle?"); err != nil {
		return err
	}
	if err := site.Run(ctx, plan, files.offer); err != nil {
		return fmt.Errorf("%w\nThe bundle is only partly applied: fix the error above, and run the same command again", err)
	}
	if !o.wait || !b.Has(bundle.Files) {
		fmt.Fprintln(out, "the site has the bundle")
		return nil
	}
	return files.ask(ctx, bundlerequest.Follow)
}

// bundleSite is the cluster that the command line names.
func bundleSite(out, stderr io.Writer) (apply.Site, error) {
	own, err := dial()
	if err != nil {
		return apply.Site{}, err
	}
	api, err := dialAPI()
	if err != nil {
		return apply.Site{}, err
	}
	return newBundleSite(own, api, out, stderr), nil
}

func newBundleSite(own *adminapi.Client, api kubernetes.Interface, out, stderr io.Writer) apply.Site {
	return apply.Site{
		Status: upgradedCluster{client: own}.Status, Peers: bundles.Client{Base: own.Base, HTTP: own.HTTP},
		Trust: trust.New(api), Out: out, Meter: meterOn(stderr),
	}
}

// bundleWorkDir returns an empty directory with room for images, which only this user can write to: in the data
// directory if there is one, else in the user's cache. One command has it at a time, and removes what a killed one left.
func bundleWorkDir(dataDir string) (dir string, remove func(), err error) {
	parent := dataDir
	if unix.Access(parent, unix.W_OK) != nil {
		if parent, err = os.UserCacheDir(); err != nil {
			return "", nil, fmt.Errorf("find room to unpack the bundle: %w", err)
		}
		parent = filepath.Join(parent, "rookery")
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", nil, err
	}
	lock, err := os.Open(parent)
	if err != nil {
		return "", nil, err
	}
	dir = filepath.Join(parent, "bundle")
	if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		err = errors.New("another command is applying a bundle on this machine: wait until it has ended")
	} else if err == nil {
		err = errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	}
	if err != nil {
		return "", nil, errors.Join(err, lock.Close())
	}
	return dir, func() { os.RemoveAll(dir); lock.Close() }, nil
}
