package compose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/google/renameio/v2"
	"github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// replica finds one container of a service at Docker's API; with index 0, the first.
func (s *session) replica(ctx context.Context, service string, index int) (_ engine, id string, _ error) {
	e, err := s.engine(ctx, []string{service})
	if err != nil {
		return e, "", err
	}
	all, err := e.containers(ctx, true)
	if err != nil {
		return e, "", err
	}
	i := slices.IndexFunc(all, func(c container.Summary) bool {
		return c.Labels[dockerOneOff] != "True" && (index == 0 || c.Labels[dockerNumber] == strconv.Itoa(index))
	})
	if i < 0 {
		return e, "", fmt.Errorf("service %q has no container #%d: `rookery compose ps -a` lists them", service, max(index, 1))
	}
	return e, all[i].ID, nil
}

func exportCommand(s *session) *cobra.Command {
	var index int
	var output string
	c := &cobra.Command{
		Use: "export SERVICE", Short: "Write a container's files as a tar archive", Args: cobra.ExactArgs(1),
		Example: "  rookery compose export -o web.tar web", Long: "Its volumes are left out. The container has to run.",
	}
	c.Flags().IntVar(&index, "index", 0, "the `number` of the replica (default: the first)")
	c.Flags().StringVarP(&output, "output", "o", "", "write to this `file` (default: standard output)")
	c.RunE = func(c *cobra.Command, args []string) error {
		if output == "" && cli.IsTerminal(s.Out) {
			return errors.New("an archive is not written to a terminal: name a file with -o, or redirect the output")
		}
		e, id, err := s.replica(c.Context(), args[0], index)
		if err != nil || s.dryRun {
			return err
		}
		answer, err := e.open(c.Context(), http.MethodGet, "containers/"+id+"/export", nil)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if output == "" {
			_, err = io.Copy(s.Out, answer.Body)
			return err
		}
		return writeWhole(output, answer.Body)
	}
	return c
}

// writeWhole replaces a file only once all has arrived.
func writeWhole(path string, from io.Reader) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file: leave -o out, and redirect the output", path)
	}
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)))
	if err != nil {
		return err
	}
	defer file.Cleanup()
	if _, err := io.Copy(file, from); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return file.CloseAtomicallyReplace()
}

func commitCommand(s *session) *cobra.Command {
	var index int
	var pause bool
	var author, message string
	var changes []string
	c := &cobra.Command{
		Use: "commit SERVICE [IMAGE]", Short: "Make an image of a container", Args: cobra.RangeArgs(1, 2),
		Example: "  rookery compose commit web web:before-the-fix",
		Long: "Only an administrator may. The image is on the container's peer, from which the others fetch it, so give " +
			"it a new tag. It has the container's variables, and any project can run it.",
	}
	f := c.Flags()
	f.IntVar(&index, "index", 0, "the `number` of the replica (default: the first)")
	f.BoolVarP(&pause, "pause", "p", true, "pause the container meanwhile")
	f.StringVarP(&author, "author", "a", "", "the image's `author`")
	f.StringVarP(&message, "message", "m", "", "a `text` for the image's history")
	f.StringArrayVarP(&changes, "change", "c", nil, "apply an `instruction` of a Dockerfile, such as ENV A=b")
	c.RunE = func(c *cobra.Command, args []string) error {
		e, id, err := s.replica(c.Context(), args[0], index)
		if err != nil || s.dryRun {
			return err
		}
		answer, err := e.open(c.Context(), http.MethodPost, "commit", url.Values{
			"container": {id}, "repo": args[1:], "author": {author}, "comment": {message}, "changes": changes,
			"pause": {strconv.FormatBool(pause)},
		})
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		var made container.CommitResponse
		if err := json.NewDecoder(answer.Body).Decode(&made); err != nil {
			return fmt.Errorf("read the image's ID: %w", err)
		}
		s.report().Progress("Image", made.ID, "Committed")
		return nil
	}
	return c
}
