package compose

import (
	"context"
	"os"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/adopt"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func adoptCommand(s *session) *cobra.Command {
	var o deploy.UpOptions
	var from string
	var waitSeconds uint
	c := &cobra.Command{
		Use: "adopt", Short: "Take over a stopped Docker or Podman project of this machine, with its data", Args: cobra.NoArgs,
		Example: "  docker compose stop && sudo rookery compose adopt\n  sudo rookery compose adopt --from /run/podman/podman.sock",
		Long: `Copies the project's named and anonymous volumes into the cluster, keeps the images that its containers ran, and
ends as 'up -d' does. The originals are only read. After an interruption, run it again.`,
	}
	c.Flags().StringVar(&from, "from", "",
		"the engine's socket, or the directory of its volumes (default: DOCKER_HOST, or each usual `path`)")
	c.Flags().BoolVar(&o.NoStart, "no-start", false, "take it over, and leave its services stopped")
	foldersFlag(c.Flags(), &o.Folders)
	waitFlags(c.Flags(), &o.Wait.Healthy, &waitSeconds)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := incompatible(c.Flags(), "wait", "no-start"); err != nil {
			return err
		}
		model, project, places, err := s.openBeside(c.Context(), from)
		if err != nil {
			return err
		}
		original, err := adopt.Find(c.Context(), model, places)
		if err != nil {
			return err
		}
		o.Images.Progress, o.Wait.Timeout = s.imageProgress(false), time.Duration(waitSeconds)*time.Second
		o.Agrees, o.Started = s.asker(c.Context(), false), func(plan *compose.Plan) { s.tellSurvival(c.Context(), plan) }
		o.Splits, o.Unwatches = s.splitAsker(c.Context()), s.watchAsker(c.Context())
		if err := project.Adopt(c.Context(), original, o); err != nil || s.dryRun {
			return err
		}
		s.report().line("The original at " + original.From() + " is unchanged. Remove its containers (`docker compose down`, " +
			"which keeps the volumes), or those with `restart: always` start again with their engine.")
		return nil
	}
	s.yesFlag(c.Flags())
	return c
}

func handBackCommand(s *session) *cobra.Command {
	var to string
	c := &cobra.Command{
		Use: "hand-back", Short: "Copy a stopped project's named volumes to Docker or Podman on this machine", Args: cobra.NoArgs,
		Example: "  rookery compose down && sudo rookery compose hand-back && docker compose up -d",
		Long: `The volumes get the names and labels that Docker Compose expects. Files that one has already are moved to a
new volume, NAME-before-TIME. The claims stay in the cluster.`,
	}
	c.Flags().StringVar(&to, "to", "", "the `path` of the engine's socket (default: DOCKER_HOST, or Docker's, or Podman's)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		model, project, sockets, err := s.openBeside(c.Context(), to)
		if err != nil {
			return err
		}
		target, err := adopt.FindTarget(c.Context(), model, sockets)
		if err != nil {
			return err
		}
		if err := project.HandBack(c.Context(), model, target); err != nil || s.dryRun {
			return err
		}
		s.report().line("The engine at " + target.Socket() + " has the volumes. Their claims stay in the cluster until " +
			"`rookery compose down --volumes`.")
		return nil
	}
	s.yesFlag(c.Flags())
	return c
}

// openBeside opens the project, and says where to look for the other engine: at the place given, or at the usual ones.
func (s *session) openBeside(ctx context.Context, place string) (*types.Project, *deploy.Project, []string, error) {
	model, project, err := s.loadAndOpen(ctx, nil)
	if err != nil || place != "" {
		return model, project, []string{place}, err
	}
	client, err := s.client()
	return model, project, adopt.Sockets(os.Getenv, client.Podman), err
}
