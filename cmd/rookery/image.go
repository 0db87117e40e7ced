package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func imageCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "image", Short: "Container images on the peers",
		Example: "  rookery image load app.tar\n  rookery image list",
	}
	c.AddCommand(imageLoadCommand(), imageListCommand())
	return c
}

func imageLoadCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "load [FILE...]", Short: "Load an image archive (docker save, podman save) on every peer",
		Args: cobra.ArbitraryArgs, Long: "Without a file, or for -, it reads standard input.",
		Example: `  rookery image load app.tar
  podman save localhost/app:1 | rookery image load -
  rookery image load app.tar --peer pi3`,
	}
	peer := c.Flags().String("peer", "all", "load on this peer only")
	inputs := c.Flags().StringArrayP("input", "i", nil, "an archive, as for docker load; the same as an argument")
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		paths := slices.Concat(*inputs, args)
		if len(paths) == 0 {
			paths = []string{"-"}
		}
		var results []adminapi.ImageResult
		for _, path := range paths {
			err := loadImage(c, path, peerArgument(*peer), func(r adminapi.ImageResult) {
				if r.Error != "" && len(paths) > 1 {
					r.Error = path + ": " + r.Error
				}
				switch results = append(results, r); {
				case output.Structured():
				case r.Error != "":
					fmt.Fprintf(c.OutOrStdout(), "%s: failed: %s\n", r.Peer, r.Error)
				default:
					fmt.Fprintf(c.OutOrStdout(), "%s: loaded %s\n", r.Peer, strings.Join(r.Names, ", "))
				}
			})
			if err != nil {
				return err
			}
		}
		if *peer == "all" {
			tellSkipped(c, results)
		}
		err := output.Print(c.OutOrStdout(), results, func() error { return nil })
		if err == nil && slices.ContainsFunc(results, func(r adminapi.ImageResult) bool { return r.Error != "" }) {
			err = errors.New("the image is not on every peer; fix the errors above and run this again")
		}
		return err
	}
	return c
}

// tellSkipped names the peers that run pods and have no result: the one that answers leaves out who is not alive.
func tellSkipped(c *cobra.Command, results []adminapi.ImageResult) {
	var peers []adminapi.PeerInfo
	client, err := dial()
	if err == nil {
		peers, err = client.Peers(c.Context())
	}
	if err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "It is not known whether these are all peers: %v\n", err)
	}
	for _, p := range peers {
		if !p.Witness && !slices.ContainsFunc(results, func(r adminapi.ImageResult) bool { return r.Peer == p.Name }) {
			fmt.Fprintf(c.ErrOrStderr(), "%s: skipped, because it was not alive; it fetches an image from the others "+
				"when a pod needs it\n", p.Name)
		}
	}
}

// loadImage sends the archive at path, or stdin for "-", and calls each as the peers finish.
func loadImage(c *cobra.Command, path, peer string, each func(adminapi.ImageResult)) error {
	in, name, size := c.InOrStdin(), "standard input", int64(0)
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		in, name = file, path
	}
	if cli.IsTerminal(in) {
		return errors.New("name an image archive, or pipe one in: podman save IMAGE | rookery image load -")
	}
	fault := func() error { return nil } // a pipe cannot be read again
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			size = info.Size()
			fault = sync.OnceValue(func() error { return archiveFault(io.NewSectionReader(file, 0, size)) })
		}
	}
	archive := bufio.NewReader(interruptible(c.Context(), in))
	if err := looksLikeArchive(name, archive); err != nil {
		return err
	}
	client, err := dial()
	if err != nil {
		return err
	}
	meter := cli.NewProgress(c.ErrOrStderr(), name, size)
	defer meter.Done()
	body := io.MultiReader(meter.Reader(archive), atEOF(meter.Done)) // the peers' own work has no bytes to show
	err = client.LoadImage(c.Context(), body, peer, func(r adminapi.ImageResult) {
		if meter.Done(); r.Error != "" && fault() != nil {
			r.Error = fault().Error()
		}
		each(r)
	})
	if err != nil {
		return fmt.Errorf("load %s: %w", name, err)
	}
	return nil
}

// atEOF is an empty reader that calls a function when it is read.
type atEOF func()

func (f atEOF) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}
